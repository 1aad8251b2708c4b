// A query whose `init` reads its schema from untracked files is rebuilt when that schema changes.
import t from 'tap'
import { defineQuery } from '../../../src/index.ts'
import { pause } from '../../../src/time/waiting.ts'
import { counter } from '../../support/counter.ts'
import { directoryOf } from '../../support/directory-of.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'

const first = 'create table if not exists adds (id, weight default 1)'
const changed = 'create table if not exists adds (id, weight default 2)'

/** Starts a node whose read models outlast it. */
const startIn = (world: World, path: string, query: object) =>
  world.start('a', { aggregates: [counter], queries: [query], partitions: 1, bootstrap: [] }, {}, ports => ({
    openDirectory: async request => ({ ...(await ports.openDirectory(request)), path }),
  }))

t.test('a migration that fails on the old tables names the remedy', t =>
  onVirtualTime(t, async world => {
    let migration = first
    const adds = {
      name: 'adds',
      init: db => db.exec(migration),
      handle: (id, _events, { db }) => void db.prepare('insert into adds (id) values (?)').run(id),
      answer: { all: db => db.prepare('select * from adds').all() },
    }
    const path = directoryOf(t)
    const before = await startIn(world, path, adds)
    await before.execute('counter', 'c', { type: 'Add', data: { by: 1 } })
    await before.query('adds', 'all', {}, { after: 'now' })
    await before.close()

    migration = 'create table if not exists adds (id, day); create index if not exists by_day on adds (day)'
    await t.rejects(
      startIn(world, path, adds).then(node => node.query('adds', 'all', {}).finally(() => node.close())),
      /fails on the old ones: no such column: day.*Raise the query's version/,
    )
    const node = await startIn(world, path, { ...adds, version: 2 })
    t.same(await node.query('adds', 'all', {}, { after: 'now' }), [{ id: 'c', day: null }])
  }),
)

for (const [name, second, settings, expected] of [
  ['a changed migration rebuilds the query', changed, {}, { total: 2, calls: 2, problems: [] }],
  [
    'white space and comments change nothing',
    'CREATE TABLE if not exists adds (\n  id, -- of the counter\n  weight DEFAULT 1\n)',
    {},
    { total: 1, calls: 1, problems: [] },
  ],
  [
    "rebuildOn: 'version' keeps the tables",
    changed,
    { rebuildOn: 'version' },
    { total: 1, calls: 1, problems: [] },
  ],
  [
    'a rebuild that could lose rows is left to an operator',
    changed,
    { onMessage() {} },
    { total: 1, calls: 1, problems: [/query adds has other tables than its init creates now/] },
  ],
] as const)
  t.test(name, t =>
    onVirtualTime(t, async world => {
      let migration: string = first
      let calls = 0
      const adds = defineQuery({
        name: 'adds',
        init: db => db.exec(migration),
        handle(id, _events, { db }) {
          calls += 1
          db.prepare('insert into adds (id) values (?)').run(id)
        },
        answer: { total: db => db.prepare('select sum(weight) from adds').pluck().get() },
        ...settings,
      })
      const path = directoryOf(t)
      const start = () => startIn(world, path, adds)
      const before = await start()
      await before.execute('counter', 'c', { type: 'Add', data: { by: 1 } })
      t.equal(await before.query('adds', 'total', {}, { after: 'now' }), 1)
      await before.close()

      migration = second
      const node = await start()
      await pause(world.clock, 30_000)
      const { problems } = await node.status()
      t.match({ total: await node.query('adds', 'total', {}), calls, problems }, expected)
    }),
  )
