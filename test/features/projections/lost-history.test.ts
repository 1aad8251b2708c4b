// A projection notices when events that it has handled, or that it still needs, are gone.
import t from 'tap'
import type { NodeApi } from '../../../src/api/node-api.ts'
import { fillStore } from '../../../src/features/backup/restore-backup.ts'
import { orderKeptFor } from '../../node/shop.ts'
import { gather } from '../../support/gather.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'
import { catchUp, createMemoryDatabase, type MemoryDatabase, pay, till } from './memory-database.ts'

const options = { aggregates: [till, orderKeptFor('0s')], partitions: 1 }
const paid = { filter: { aggregateTypes: ['till'], eventTypes: ['Paid'] } }
const truncated = { code: 'HISTORY_TRUNCATED', message: /restored or recovered.*under a new name/ }

async function restore(world: World, backup: readonly Uint8Array[]) {
  world.kill('old')
  await fillStore(ReadableStream.from(backup), 'backup', {
    store: world.diskOf('new').store,
    peerId: 'new',
    clusterId: '01900000-0000-7000-8000-000000000000',
    timeMs: world.clock.wallTime(),
    signal: new AbortController().signal,
  })
  return await world.start('new', options)
}

function copyOf({ tables }: MemoryDatabase): MemoryDatabase {
  return Object.assign(createMemoryDatabase(), { tables })
}

async function deliverOrders(node: Pick<NodeApi, 'execute'>, prefix: string, count: number): Promise<void> {
  for (let n = 0; n < count; n += 1)
    await node.execute('order', `${prefix}-${n}`, { type: 'Placed+Delivered', data: {} })
}

const isRemoved = async (node: Pick<NodeApi, 'loadEvents'>, id: string): Promise<boolean> =>
  (await node.loadEvents('order', id))[0]?.type === 'glyn.Removed'

t.test('after a restore, only a projection that has handled lost events is refused', t =>
  onVirtualTime(t, async world => {
    const old = await world.start('old', options)
    const before = createMemoryDatabase()
    await old.execute('till', 'ann', pay(1))
    await catchUp(old, before, paid)
    const backup = await gather(old.backup())
    const skipping = copyOf(before)
    for (let n = 0; n < 8; n += 1) await old.execute('till', 'ann', { type: 'Viewed', data: { cents: [0] } })
    await catchUp(old, skipping, paid)
    const after = copyOf(skipping)
    await old.execute('till', 'ann', pay(5000))
    await catchUp(old, after, paid)

    const restored = await restore(world, backup)
    await t.rejects(catchUp(restored, after, paid), truncated, 'while the log is shorter than the checkpoint')
    for (let n = 0; n < 20; n += 1) await restored.execute('till', 'ann', pay(10))
    await t.rejects(catchUp(restored, after, paid), truncated, 'and when new events have overtaken it')
    for (const database of [before, skipping]) {
      await catchUp(restored, database, paid)
      t.equal(database.cents(), 201)
    }
    const state = JSON.parse(after.tables.checkpoints['revenue'] ?? '')
    const { filter, progress } = state
    await t.rejects(
      restored.projections.read('revenue', { filter, progress }),
      truncated,
      'a reconnect is verified too',
    )
    await t.rejects(restored.projections.report('revenue', { filter, progress }), truncated)
  }),
)

t.test('a checkpoint among removed entries, which have no hash, is verified by the restores before it', t =>
  onVirtualTime(t, async world => {
    const old = await world.start('old', options)
    const backup = await gather(old.backup())
    const database = createMemoryDatabase()
    for (let n = 0; n < 10; n += 1) await old.execute('till', 'ann', pay(1))
    await catchUp(old, database)
    // Only compressed blocks drop these hashes, and the memory store has none.
    const dropHashes = (name: string): void => {
      const { store } = world.diskOf(name)
      const { log } = store
      store.log = partition => {
        const real = log(partition)
        return {
          ...real,
          hash: index => (index > 0 && real.term(index + 1) !== undefined ? undefined : real.hash(index)),
        }
      }
    }
    await world.stop('old')
    const restarted = await world.start('old', options)
    await restarted.execute('till', 'ann', pay(1))
    dropHashes('old')
    await t.resolves(catchUp(restarted, copyOf(database)), 'the same history continues')
    const restored = await restore(world, backup)
    for (let n = 0; n < 20; n += 1) await restored.execute('till', 'ann', pay(1))
    dropHashes('new')
    await t.rejects(catchUp(restored, database), truncated)
  }),
)

t.test('needsEnded blocks retention, and refuses to start over removed events', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', options)
    const database = createMemoryDatabase()
    await catchUp(node, database)
    await deliverOrders(node, 'a', 1)
    await catchUp(node, database)
    const { filter, progress } = JSON.parse(database.tables.checkpoints['revenue'] ?? '')
    await world.until(
      async () =>
        JSON.stringify((await node.status()).problems).includes(
          'projection revenue needs them for a rebuild',
        ),
      'status names the projection',
      { withinMs: 800_000, everyMs: 20_000 },
    )
    t.equal((await node.loadEvents('order', 'a-0')).length, 2)

    await world.until(
      async () => {
        await catchUp(node, database, { needsEnded: false })
        return await isRemoved(node, 'a-0')
      },
      'the events are removed',
      { withinMs: 300_000, everyMs: 10_000 },
    )
    const refusal = { code: 'INVALID_ARGUMENT', message: /needs all events of order.*needsEnded: false/ }
    await t.rejects(catchUp(node, createMemoryDatabase(), { name: 'second' }), refusal)
    t.equal((await node.consumers.list()).length, 1, 'a refused projection is not registered')
    await t.resolves(
      catchUp(node, createMemoryDatabase(), { name: 'tills', ...paid }),
      'other types do not matter',
    )
    const rebuilt = createMemoryDatabase()
    await catchUp(node, rebuilt, { name: 'second', needsEnded: false })
    t.same(
      rebuilt.events().map(({ type }) => type),
      ['glyn.Removed'],
    )
    await catchUp(node, rebuilt, { name: 'second' })
    await t.rejects(
      node.projections.read('second', { filter, progress }),
      refusal,
      'a page never passes a removal',
    )
  }),
)
