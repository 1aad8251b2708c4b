// What happens to a read model when the files of its query change across a restart, or while the node runs.
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import Sqlite from 'better-sqlite3'
import t, { type Test } from 'tap'
import { systemClock } from '../../../src/platform/system-clock.ts'
import { loadQueries } from '../../../src/readers/query/load-queries.ts'
import { watchQueries } from '../../../src/readers/query/watch-queries.ts'
import { eventually } from '../../support/eventually.ts'
import { createMemorySource } from './memory-source.ts'
import { directoryOf, type Running, until, withHost } from './with-host.ts'

t.setTimeout(180_000)

/** Each row names the release that wrote it, and the answer names the release that read the rows. */
const query = (release: number, { fields = '', top = '', handle = '' } = {}): string => `
import { defineQuery } from 'glyn-node'
${top}
export default defineQuery({
  name: 'log',${fields}
  init: db => db.exec('create table if not exists log (release integer)'),
  handle(id, events, { db }) {
    ${handle}
    for (const _ of events) db.prepare('insert into log values (${release})').run()
  },
  answer: { all: db => ({ by: ${release}, rows: db.prepare('select release from log').pluck().all() }) },
})`
const onVersion = { fields: `\n  rebuildOn: 'version',` }

function setUp(t: Test) {
  const directory = directoryOf(t)
  const source = createMemorySource()
  const append = () => new Map([[1, source.append(1, { id: 'a', events: [['Paid', {}]] })]])
  append()
  let running: Running | undefined
  return {
    directory,
    append,
    async restart(text: string): Promise<Running> {
      await running?.host.close()
      running = await withHost(t, { directory, source, files: { 'log.js': text } })
      return running
    },
  }
}

const ask = ({ host }: Running, options = {}) => host.ask('log', 'all', {}, { timeoutMs: 60_000, ...options })

async function whenDeployed(running: Running): Promise<unknown> {
  await until(() => running.host.undeployed().length === 0, { see: running.host.status })
  return await ask(running)
}

t.test("rebuildOn: 'version' runs changed code on the existing read model", async t => {
  const { directory, append, restart } = setUp(t)
  await whenDeployed(await restart(query(1)))
  let running = await restart(query(2, onVersion))
  t.strictSame(await whenDeployed(running), { by: 2, rows: [1] }, 'after a restart')
  t.strictSame(await ask(running, { after: append() }), { by: 2, rows: [1, 2] })

  const folder = join(directory, 'queries-source')
  const watch = watchQueries({
    ...running,
    directory: folder,
    folder: await loadQueries(folder),
    clock: systemClock,
  })
  t.teardown(() => watch.close())
  writeFileSync(join(folder, 'log.js'), query(3, onVersion))
  await eventually(async () => ((await ask(running)) as { by: number }).by === 3, 'the new code answers')
  t.strictSame(await ask(running), { by: 3, rows: [1, 2] }, 'while the node runs')
  await watch.close()

  running = await restart(query(4, { fields: `${onVersion.fields} filter: { eventTypes: ['Paid'] },` }))
  t.strictSame(await whenDeployed(running), { by: 4, rows: [4, 4] }, 'a changed filter rebuilds it')
})

t.test('a read model of 0.4.0 is complete, and declaring rebuildOn does not rebuild it', async t => {
  const { directory, restart } = setUp(t)
  const first = await restart(query(1))
  await whenDeployed(first)
  await first.host.close()
  rmSync(join(directory, 'data/queries/code'), { recursive: true })
  const db = new Sqlite(join(directory, 'data/queries/log.db'))
  db.exec('drop table glyn_building; drop table glyn_selection; update log set release = 0').close()

  const running = await restart(query(1, onVersion))
  t.equal(running.status('log').incomplete, undefined)
  t.strictSame(await ask(running), { by: 1, rows: [0] })
})

t.test(
  'the stored version answers if the new file does not load, and a rollback keeps the read model',
  async t => {
    const { restart } = setUp(t)
    await whenDeployed(await restart(query(1)))
    let running = await restart('export default {')
    t.match(running.status('log'), { building: { state: 'failed' } })
    t.strictSame(await ask(running), { by: 1, rows: [1] })
    t.strictSame(running.host.undeployed(), ['log'])
    running = await restart(query(1))
    t.match(running.status('log'), { building: null, incomplete: undefined, lag: 0 })
  },
)

t.test('if the stored version lacks a package, questions wait for the new version', async t => {
  const { directory, restart } = setUp(t)
  const packageFolder = join(directory, 'node_modules/old-package')
  mkdirSync(packageFolder, { recursive: true })
  writeFileSync(join(packageFolder, 'index.js'), '')
  const withPackage = query(1, { top: `import 'old-package'` })
  await whenDeployed(await restart(withPackage))
  rmSync(packageFolder, { recursive: true })

  let running = await restart(withPackage)
  t.equal(running.status('log').state, 'failed')
  t.strictSame(running.host.undeployed(), ['log'], 'an unchanged file that no longer loads blocks readiness')
  running = await restart(query(2, { handle: `throw new Error('not yet')` }))
  await until(() => running.status('log').state === 'retrying', { see: running.host.status })
  await t.rejects(ask(running, { timeoutMs: 300 }), { code: 'QUERY_LAGGING' })
  t.strictSame(await ask(await restart(query(3))), { by: 3, rows: [3] })
})
