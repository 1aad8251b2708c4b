// An event that was stored before a deadline reaches its process manager before the timer does.
import t from 'tap'
import { partitionOf } from '../../../src/core/partitions/partition-of.ts'
import { after, again, at, cancel, defineAggregate, defineProcess, every, send } from '../../../src/index.ts'
import { createTestCluster } from '../../../src/testing/index.ts'
import { leaderOf, startCluster } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const order = defineAggregate({
  type: 'order',
  emptyState: { seen: [] },
  handle: (_, { type }) => ({ type, data: {} }),
  apply: ({ seen }, { type }) => ({ seen: [...seen, type] }),
})

const name = 'deadline'
const expire = event => send('order', event.aggregate.id, { type: 'Expired' })
const kinds = {
  after: event => after('15s', expire(event), { name }),
  since: event => after('15s', expire(event), { name, since: event, late: 'forever' }),
  again: () => after('15s', again(), { name }),
  at: event => at(new Date(Date.parse(event.time) + 15_000), expire(event), { name, late: 'forever' }),
  every: event => every('15s', expire(event), { name }),
}

/** The id of an order begins with its kind of timer. */
const application = ({ isBroken = () => false, onError = 'retry' } = {}) => ({
  partitions: 3,
  aggregates: [order],
  processes: [
    defineProcess({
      name,
      onError,
      filter: { aggregateTypes: ['order'] },
      correlate: event => event.aggregate.id,
      emptyState: {},
      react(_, event, timer) {
        if (timer !== undefined) return [expire(event)]
        if (event.type === 'Placed') return [kinds[event.aggregate.id.split('-')[0]](event)]
        if (isBroken()) throw new Error('no such currency')
        return event.type === 'Paid' ? [cancel(name)] : []
      },
    }),
  ],
})

const idsOf = suffix => Object.keys(kinds).map(kind => `${kind}-${suffix}`)
const [paid, unpaid] = [[1, 2, 3, 4].flatMap(idsOf), idsOf('unpaid')]
const sendAll = (node, ids, type) => Promise.all(ids.map(id => node.execute('order', id, { type, data: {} })))
const waitsIn = texts => texts.filter(text => /wait(ing)? for (its )?earlier events/.test(text))

async function expiredOf(node, ids = [...paid, ...unpaid]) {
  const loaded = await Promise.all(ids.map(id => node.loadAggregate('order', id)))
  return ids.filter((_, index) => loaded[index].state.seen.includes('Expired'))
}

t.test('orders that were paid before an outage do not expire after it', t =>
  onVirtualTime(t, async world => {
    const first = await world.start('a', application({ isBroken: () => true }))
    await sendAll(first, [...paid, ...unpaid], 'Placed')
    await world.advance(1000)
    await sendAll(first, paid, 'Paid')
    await first.close()
    await world.advance(20_000)
    // Each payment needs a second attempt, so the overdue timers would come first.
    let attempts = 0
    const node = await world.start('a', application({ isBroken: () => ++attempts <= paid.length }))
    await world.advance(5000)
    t.same(await expiredOf(node), unpaid)
  }),
)

t.test('a node that stops while it holds an answer about its progress starts no further poll', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', application({ isBroken: () => true }))
    await sendAll(node, ['after-1'], 'Placed')
    await sendAll(node, ['after-1'], 'Paid')
    const { progress } = world.partsOf('a').reactions
    const reads = t.capture(progress, 'positionOf', progress.positionOf)
    await world.advance(14_900)
    await world.until(() => reads().length > 0, 'the first poll has begun', { everyMs: 5 })
    await node.close()
    // The held answer reads only memory. The port rules fail the test for any other call, or a timer that is left.
    await world.advance(110)
    t.ok(reads().length <= 21, 'the hold runs out within 100 ms')
    await world.advance(5000)
    t.same(reads(), [])
  }),
)

t.test('a failing event delays only the timers of its instance, and status names it after ten seconds', t =>
  onVirtualTime(t, async world => {
    let isBroken = true
    const nodes = await startCluster(world, 3, application({ isBroken: () => isBroken }))
    const [node] = nodes
    const waits = async () => waitsIn((await node.status()).problems)
    await sendAll(node, [...paid, ...unpaid], 'Placed')
    await sendAll(node, paid, 'Paid')
    await world.advance(24_000)
    t.same(await waits(), [])
    await world.advance(3000)
    t.match(
      (await waits())[0],
      /instance (\S+) of process deadline has 1 timer waiting .*order\/\1\/2 of partition \d fails: .*no such currency/,
    )
    t.same(await expiredOf(node), unpaid)
    isBroken = false
    await world.advance(35_000)
    t.same(await expiredOf(node), unpaid)
    t.same(await waits(), [])
  }),
)

t.test('a parked event delays only the timers of its own instance', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', application({ isBroken: () => true, onError: 'park' }))
    await sendAll(node, [...paid, ...unpaid], 'Placed')
    await sendAll(node, paid, 'Paid')
    await world.advance(120_000)
    t.same(await expiredOf(node), unpaid)
  }),
)

t.test('a partition without a leader delays the timers of other partitions, and status names it', t =>
  onVirtualTime(t, async world => {
    const options = { ...application(), replicas: 1 }
    const nodes = await startCluster(world, 3, options)
    const id = 'after-1'
    const own = partitionOf({ type: `glyn.process.${name}`, id }, 3)
    const node = leaderOf(world, own)
    const lost = [1, 2, 3].find(one => one !== own && one !== partitionOf({ type: 'order', id }, 3))
    const victim = `node-${nodes.indexOf(leaderOf(world, lost)) + 1}`
    await sendAll(node, [id], 'Placed')
    await world.advance(1000)
    world.kill(victim)
    await world.advance(26_000)
    t.match(waitsIn((await node.status()).problems), [`partition ${lost} could not be reached`])
    t.same(await expiredOf(node, [id]), [])
    await world.start(victim, options)
    await world.advance(10_000)
    t.same(await expiredOf(node, [id]), [id])
  }),
)

t.test('the partitions of a node share one wait', t =>
  onVirtualTime(t, async world => {
    const [node] = await startCluster(world, 1, { ...application(), partitions: 16 })
    const ids = Array.from({ length: 100 }, (_, number) => `after-${number}`)
    await sendAll(node, ids, 'Placed')
    const reads = t.capture(node.parts.host, 'head', node.parts.host.head)
    await world.advance(16_000)
    t.ok(reads.calls.length >= 16 && reads.calls.length <= 3 * 16, `${reads.calls.length} reads`)
    t.same(await expiredOf(node, ids), ids)
  }),
)

t.test('a test cluster skips time while timers are blocked, and fires them afterwards', async t => {
  let isBroken = true
  const cluster = await createTestCluster({
    ...application({ isBroken: () => isBroken }),
    exactRetries: true,
  })
  t.teardown(() => cluster.close())
  const [node] = cluster.nodes
  await sendAll(node, ['after-1', 'after-2'], 'Placed')
  await sendAll(node, ['after-1'], 'Paid')
  await sendAll(node, ['after-2'], 'Viewed')
  await cluster.advance('1h')
  t.same(await expiredOf(node, ['after-1', 'after-2']), [])
  isBroken = false
  await cluster.advance('1h')
  t.same(await expiredOf(node, ['after-1', 'after-2']), ['after-2'])
})
