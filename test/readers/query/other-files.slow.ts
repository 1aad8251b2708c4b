// A read model belongs to the file of its query, and a query may be named unlike its file.
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { loadQueries } from '../../../src/readers/query/load-queries.ts'
import { createMemorySource } from './memory-source.ts'
import { directoryOf, until, withHost } from './with-host.ts'

/** Each event adds `value`, so the total shows which code has handled it. */
const sales = (value: number, names = "name: 'sales'") => `export default {
  ${names}, rebuildOn: 'version',
  init: db => db.exec('create table if not exists amounts (value integer)'),
  handle(_id, events, { db }) { for (const _ of events) db.prepare('insert into amounts values (${value})').run() },
  answer: { total: db => db.prepare('select total(value) from amounts').pluck().get() },
}`
const disk = { hashes: new Map(), helpersHash: '', unreadable: new Set<string>() }

for (const [title, file, text, total] of [
  ['another file rebuilds', 'sales.js', sales(100), 100],
  ['the same file follows rebuildOn', 'draft.js', sales(100), 1],
  [
    'another file continues if it names formerly',
    'sums.js',
    sales(100, "name: 'sums', formerly: 'sales'"),
    1,
  ],
] as const)
  for (const isRestarted of [false, true])
    t.test(`after a query was deleted, ${title}${isRestarted ? ', across a restart' : ''}`, async t => {
      const directory = directoryOf(t)
      const folder = join(directory, 'queries-source')
      const source = createMemorySource()
      const index = source.append(1, { id: 'a', events: [['Placed', {}]] })
      let running = await withHost(t, { directory, source, files: { 'draft.js': sales(1) } })
      const ask = async () => {
        await until(
          () => running.host.status()[0]?.positions[1] === index && running.host.undeployed().length === 0,
        )
        return await running.host.ask('sales', 'total', {}, { timeoutMs: 60_000 })
      }
      t.equal(await ask(), 1)
      rmSync(join(folder, 'draft.js'))
      await running.host.setFiles([], disk)
      writeFileSync(join(folder, file), text)
      if (isRestarted) {
        await running.host.close()
        running = await withHost(t, { directory, source })
      } else await running.host.setFiles((await loadQueries(folder)).queries, disk)
      t.equal(await ask(), total)
    })

t.test('no name is unknown while a file is loading', async t => {
  const directory = directoryOf(t)
  const gate = join(directory, 'gate')
  const wait = `import { existsSync } from 'node:fs'
    while (!existsSync(${JSON.stringify(gate)})) await new Promise(done => setTimeout(done, 5))\n`
  const files = { 'sales-report.js': wait + sales(1) }
  const { host } = await withHost(t, { directory, files, limits: { startMsMax: 1 } })
  const ask = (name: string) => host.ask(name, 'total', {}, { timeoutMs: 60_000 })
  await t.rejects(ask('sales'), {
    code: 'UNAVAILABLE',
    retryable: true,
    message: /loading: sales-report\.js/,
  })
  mkdirSync(gate)
  await until(() => host.names().includes('sales'))
  t.equal(await ask('sales'), 0)
  await t.rejects(ask('other'), { code: 'UNKNOWN_QUERY' })
})
