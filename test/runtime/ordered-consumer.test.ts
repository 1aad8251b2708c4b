// A consumer with `order: 'cluster'`: one program at a time gets all events in the one order, through restarts, leases and parked events.
import t, { type Test } from 'tap'
import type { PulledEvents } from '../../src/api/consumers-api.ts'
import type { GlynNode } from '../../src/api/glyn-node.ts'
import { restoreBackup } from '../../src/backup/restore-backup.ts'
import { silentLog } from '../../src/core/log.ts'
import { createNode } from '../../src/runtime/create-node.ts'
import { createMemorySharedStore } from '../../src/store/memory/memory-shared-store.ts'
import { counter } from '../support/counter.ts'
import { eventually } from '../support/eventually.ts'
import { testTiming } from '../support/test-timing.ts'
import { createMemoryCluster } from './memory-cluster.ts'
import { tryToDelete } from './shop.ts'

const start = async (t: Test, dataDirectory: string | null = null): Promise<GlynNode> => {
  const node = await createNode({
    topic: 'test',
    dataDirectory,
    partitions: 4,
    aggregates: [counter],
    timing: testTiming,
  })
  t.teardown(() => node.close())
  return node
}

const add = (node: GlynNode, ids: readonly string[]): Promise<unknown> =>
  Promise.all(ids.map(id => node.execute('counter', id, { type: 'Add', data: { by: 1 } })))

const ids = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h', 'i', 'j']

/** As every reader of the order sees them. */
async function inOrder(node: GlynNode): Promise<readonly string[]> {
  const found: string[] = []
  const until = await node.heads()
  for await (const { id } of node.subscribe({ from: 'start', order: 'cluster', until })) found.push(id)
  return found
}

const idsOf = ({ events }: PulledEvents): readonly string[] => events.map(({ id }) => id)

t.test('it gets all events in order, and goes on where it was after a restart', async t => {
  const directory = t.testdir()
  let node = await start(t, directory)
  await add(node, ids)
  await node.consumers.create('ledger', { from: 'start', order: 'cluster' })
  t.match(await node.consumers.create('ledger', { from: 'start', order: 'cluster' }), { order: 'cluster' })
  await t.rejects(node.consumers.create('ledger', { from: 'start' }), {
    message: /order "cluster" and not null/,
  })
  for (let round = 0; round < 5; round += 1) await add(node, ids)

  const seen: string[] = []
  for (let round = 0; seen.length < 60; round += 1) {
    if (round === 3) {
      await node.close()
      node = await start(t, directory)
    }
    const pulled = await node.consumers.pull('ledger', { max: 7 })
    t.ok(pulled.lease, `round ${round}`)
    const found = idsOf(pulled)
    const other = await node.consumers.pull('ledger', { timeoutMs: 1 })
    t.equal(other.lease, null, 'nobody else gets anything meanwhile, of no partition')
    if (round % 2 === 0) {
      seen.push(...found)
      await node.consumers.ack('ledger', pulled.lease ?? '')
    } else {
      // It did the first ones, and gives the others back.
      seen.push(...found.slice(0, 2))
      const event = found[2]
      if (event === undefined) await node.consumers.ack('ledger', pulled.lease ?? '')
      else await node.consumers.nack('ledger', pulled.lease ?? '', { event })
    }
  }
  t.same(seen, await inOrder(node))
  await eventually(async () => (await node.consumers.list())[0]?.lag === 0, 'nothing is left')

  const [status] = await node.consumers.list()
  t.strictSame(status?.unknown, [])
  t.match(status?.token, /@[0-9a-z]+$/, 'its place names the order, so that it is refused after a restore')
  await add(node, ids)
  await node.consumers.create('next', { from: status?.token ?? '', order: 'cluster' })
  await eventually(async () => {
    const pulled = await node.consumers.pull('next')
    seen.push(...idsOf(pulled))
    if (pulled.lease !== null) await node.consumers.ack('next', pulled.lease)
    return seen.length === 70
  }, 'another one begins there')
  t.same(seen, await inOrder(node))
})

t.test('what fails too often is parked with what follows in its aggregate, and can come again', async t => {
  const node = await start(t)
  await node.consumers.create('mail', { from: 'start', order: 'cluster', maxAttempts: 1 })
  await add(node, ids)
  await add(node, ids)
  const seen: string[] = []
  const work = async (count: number): Promise<void> =>
    await eventually(
      async () => {
        const { lease, events } = await node.consumers.pull('mail', { timeoutMs: 100 })
        if (lease === null) return seen.length >= count
        const bad = events.find(({ id }) => id === 'counter/e/1' && seen.length < 18)
        const done = bad === undefined ? events.length : events.indexOf(bad)
        seen.push(...events.slice(0, done).map(({ id }) => id))
        if (bad === undefined) await node.consumers.ack('mail', lease)
        else await node.consumers.nack('mail', lease, { event: bad.id, error: 'no' })
        return false
      },
      () => `${count} events; ${seen}`,
    )
  await work(18)
  const order = await inOrder(node)
  t.same(
    seen,
    order.filter(id => !id.startsWith('counter/e/')),
  )
  t.match(await node.consumers.parked('mail'), [{ event: 'counter/e/1', message: 'no' }])
  await node.consumers.retryParked('mail', { of: 'e' })
  await work(20)
  t.same(seen.slice(18), ['counter/e/1', 'counter/e/2'])

  await t.rejects(node.consumers.reset('mail', { filter: { eventTypes: ['Added'] }, backfill: true }), {
    message: /only without an order/,
  })
  await node.consumers.reset('mail', { from: 'start' })
  const behind = 'consumer mail has not handled all events of counter/a'
  t.match(await tryToDelete(node, 'counter', 'a'), {
    isDeleted: false,
    waitsFor: [{ text: behind }],
  })
  seen.length = 0
  t.same(idsOf(await node.consumers.pull('mail')), order)
})

t.test(
  'its places in other partitions keep no old events of partition 1 from going to the archive',
  async t => {
    const cluster = createMemoryCluster({ partitions: 3, replicas: 1 })
    t.teardown(() => cluster.stop())
    const { parts, execute } = await cluster.start('a', { releaseLevel: 4 })
    await eventually(() => parts.state().level === 4, 'the level has risen')
    const id = [...ids, 'k', 'l'].find(id => parts.partitionOf({ type: 'counter', id }) === 1) ?? ''
    for (let count = 0; count < 20; count += 1) await execute(id, { type: 'Add', data: { by: 1 } })
    const { consumers } = parts.reactions
    const begin = { from: 'start', start: '', filter: {}, created: '', generation: 1, maxAttempts: 1 }
    let done = 0
    await eventually(async () => {
      const pulled = await consumers.pull(
        { ...begin, name: 'all', order: 'cluster' },
        { max: 50, leaseMs: 60_000 },
      )
      if (pulled === undefined) return false
      await consumers.settle(1, { name: 'all', lease: pulled.lease, settlement: { type: 'ack' } })
      done += pulled.rows.length
      return done === 20
    }, 'it has done all events')
    t.ok((parts.reactions.lastReader(1)?.position ?? 0) > 20)
  },
)

t.test('on a shared store it is refused, and so is a subscription', async t => {
  const store = createMemorySharedStore()
  const node = await createNode({
    topic: 'test',
    dataDirectory: null,
    store,
    aggregates: [counter],
    timing: testTiming,
  })
  t.teardown(() => node.close())
  const refusal = { code: 'INVALID_ARGUMENT', message: /needs a local store/ }
  await t.rejects(node.consumers.create('ledger', { order: 'cluster' }), refusal)
  await t.rejects(inOrder(node), refusal)
  t.strictSame(await node.consumers.list(), [])
})

t.test(
  'after a restore its old place is refused for a new one, and it is created again as before',
  async t => {
    const node = await start(t)
    const { token: from = '' } = await node.consumers.create('first', { order: 'cluster' })
    await node.consumers.create('second', { from, order: 'cluster' })
    const directory = t.testdir()
    await restoreBackup(node.backup(), 'the backup', directory, {
      log: silentLog,
      signal: new AbortController().signal,
    })
    const restored = await start(t, directory)
    await t.rejects(restored.consumers.create('third', { from, order: 'cluster' }), {
      message: /order of events that has ended/,
    })
    t.match(await restored.consumers.create('second', { from, order: 'cluster' }), { from })
  },
)
