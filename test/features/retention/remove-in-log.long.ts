// Deletion in a cluster whose log is in a database, and whose disks are disposable.
import t from 'tap'
import type { GlynNode } from '../../../src/index.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { createApplication, logHas, onDatabase, visit } from '../log-admin/databases.ts'

const secret = '/secret-page'
const plain = { handlers: [] }

async function typesOf(node: GlynNode, id: string): Promise<string[]> {
  const types: string[] = []
  const filter = { aggregateTypes: ['customer'], aggregateId: id }
  for await (const { type } of node.subscribe({ from: 'start', until: 'now', filter })) types.push(type)
  return types
}

for (const [cache, options] of [
  ['rows', plain],
  ['compressed blocks', { ...plain, compressAfter: 100 }],
] as const)
  t.test(`a deletion replaces the rows, so no event returns after a wipe (${cache})`, t =>
    onVirtualTime(
      t,
      async world => {
        const app = createApplication(world)
        const a = await app.start('a', options)
        // More than one statement holds.
        await Promise.all(Array.from({ length: 520 }, () => visit(a, 'ann', secret)))
        await visit(a, 'bob', '/kept')
        const { isDeleted, notReached } = await a.deleteAggregate('customer', 'ann')
        t.ok(isDeleted)
        t.same([logHas(world.database, secret), logHas(world.database, '/kept')], [false, true])
        const copies = notReached.map(({ text }) => text).join('\n')
        t.match(copies, /the database memory: .*files, WAL and backups/)
        t.match(copies, /disks of nodes that have stopped and were removed/)
        world.wipe('a')
        t.same(await typesOf(await app.start('b', plain), 'ann'), ['glyn.Removed'])
      },
      onDatabase,
    ),
  )

t.test('a cache keeps the events until the database has replaced them, and the next node finishes', t =>
  onVirtualTime(
    t,
    async world => {
      const app = createApplication(world)
      const a = await app.start('a', plain)
      await visit(a, 'ann', secret)
      const heal = world.database.intercept(({ name }) => (name === 'removeEntries' ? 'fail' : undefined))
      await a.deleteAggregate('customer', 'ann')
      t.ok(logHas(world.database, secret))
      t.equal(world.diskOf('a').store.countRemoved('customer'), 0)
      world.wipe('a')
      heal()
      const b = await app.start('b', plain)
      t.notOk(logHas(world.database, secret))
      t.same(await typesOf(b, 'ann'), ['glyn.Removed'])
    },
    onDatabase,
  ),
)

t.test('a returning node does not serve the events that were deleted meanwhile', t =>
  onVirtualTime(
    t,
    async world => {
      const app = createApplication(world)
      const [a] = [await app.start('a', plain), await app.start('b', plain)]
      await visit(a, 'ann', secret)
      await world.advance(500)
      await world.stop('b')
      t.ok((await a.deleteAggregate('customer', 'ann', { timeoutMs: 120_000 })).isDeleted)
      await world.stop('a')
      // The background scan would be too late.
      world.database.intercept(({ name }) => (name === 'removeEntries' ? world.advance(8000) : undefined))
      t.same(await typesOf(await app.start('b', plain), 'ann'), ['glyn.Removed'])
    },
    onDatabase,
  ),
)
