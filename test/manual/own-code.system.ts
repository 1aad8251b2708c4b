// Follows the pages about money and about an existing codebase.
import { statSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { checkout } from '../support/test-files.ts'
import { check, follow } from './support/follow.ts'
import { createGuideProject, followGuide } from './support/guide.ts'
import { stepsOf } from './support/page.ts'

t.setTimeout(900_000)

t.test('docs/build/money.md', async t => {
  const project = await createGuideProject(t)
  await followGuide(t, project, stepsOf(t.name))
  t.match(await project.succeed('npx glyn-node state wallet ann --json'), '"cents":"9007199254740993"')

  await t.test('an index is added without a rebuild, as docs/build/queries.md describes', async t => {
    const fileId = () => statSync(join(project.folder, 'data/queries/funds.db')).ino
    const before = fileId()
    const query = project.read('config/queries/funds.ts')
    const indexed =
      "rebuildOn: 'version',\ninit(db) {$1db.exec('create index if not exists by_cents on funds (cents)')\n},"
    project.save('config/queries/funds.ts', query.replace(/init\(db\) \{(.*?)\},/s, indexed))
    await check(t, project, `npx glyn-node sql funds 'select name from sqlite_schema'`, {
      output: /by_cents/,
    })
    t.equal(fileId(), before)
  })
})

t.test('docs/build/existing-codebase.md', async t => {
  const project = await createGuideProject(t)
  // These links are what `npm install` would create.
  const link = (target: string, name: string) =>
    symlinkSync(target, join(project.folder, 'node_modules', name))
  for (const name of ['drizzle-orm', 'kysely', 'tsx']) link(join(checkout, 'node_modules', name), name)
  link('../packages/tiers', 'tiers')
  const node = () => project.job('glyn-node.js start')
  await follow(t, project, stepsOf(t.name), {
    'npm install': { skip: 'It needs the npm registry.' },
    'glyn-node.js start': { background: true, after: () => node().waitFor(/^ready/m) },
    'query payments': { after: async () => t.equal(await node().stop('SIGTERM'), 0) },
  })
  t.match(node().output(), 'the version from before the restart answers')
  t.notMatch(node().output(), /"level":50|does not load/)
})
