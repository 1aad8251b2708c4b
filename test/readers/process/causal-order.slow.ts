// An instance of a process manager receives causes before their effects.
import t from 'tap'
import { startCluster, startMember, withoutStamps } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { bookAll, createApp, emit, inputsOf, sequencesOf, tripsOf } from './order-app.ts'

t.setTimeout(180_000)

const inOrder = ['Booked Redeemed']
const inAnyOrder = ['Booked Redeemed', 'Redeemed Booked']

async function afterPause(world, node, prefix: string): Promise<string[]> {
  const trips = tripsOf(prefix, 24)
  await node.processes.pause('saga')
  await bookAll(node, trips)
  await node.processes.resume('saga')
  return await sequencesOf(world, node, trips, 2)
}

t.test('a booking precedes its voucher after a pause and during a failover', t =>
  onVirtualTime(t, async world => {
    const [node] = await startCluster(world, 3, createApp().options)
    t.same(await afterPause(world, node, 'paused'), inOrder)
    const trips = tripsOf('failover', 24)
    await node.processes.pause('saga')
    await bookAll(node, trips)
    await node.processes.resume('saga')
    world.kill('node-3')
    t.same(await sequencesOf(world, node, trips, 2), inOrder)
  }),
)

t.test("with `order: 'partition'`, it does not", t =>
  onVirtualTime(t, async world => {
    const [node] = await startCluster(world, 3, createApp({ order: 'partition' }).options)
    t.same(await afterPause(world, node, 'paused'), inAnyOrder)
  }),
)

t.test('a new process manager reads the history in order, and the part without stamps by time', t =>
  onVirtualTime(t, async world => {
    const { options } = createApp({ startFrom: 'beginning' })
    const trips = tripsOf('old', 12)
    let node = withoutStamps(await startMember(world, 'a', { ...options, processes: [] }))
    for (const [type, event] of [
      ['trip', 'Booked'],
      ['voucher', 'Redeemed'],
    ]) {
      await Promise.all(trips.map(trip => emit(node, type, event, trip)))
      await world.advance(5)
    }
    await world.stop('a')
    node = await startMember(world, 'a', { ...options, processes: [] })
    await bookAll(node, trips)
    await world.stop('a')
    node = await startMember(world, 'a', options)
    t.same(await sequencesOf(world, node, trips, 4), ['Booked Redeemed Booked Redeemed'])
  }),
)

t.test('a rejection follows the events that caused it, without any delay', t =>
  onVirtualTime(t, async world => {
    const [node] = await startCluster(world, 3, createApp().options)
    const trips = tripsOf('stop', 24)
    await node.processes.pause('saga')
    await Promise.all(trips.map(trip => emit(node, 'trip', 'StopRequested', trip)))
    // The shipped parcel belongs to a backlog that takes longer than the command.
    for (const event of ['A', 'B', 'C'])
      await Promise.all(trips.map(trip => emit(node, 'voucher', event, trip)))
    await Promise.all(trips.map(trip => emit(node, 'parcel', 'Ship', trip)))
    await node.processes.resume('saga')
    const startMs = world.clock.now()
    t.same(await sequencesOf(world, node, trips, 7), ['StopRequested A B C Packed Shipped rejection'])
    t.ok(world.clock.now() - startMs < 600, `it took ${world.clock.now() - startMs} ms`)
  }),
)

/** Stores numbered events for one instance in all partitions, and returns how long their delivery takes. */
async function drainBusyInstance(world, node, disturb = () => {}) {
  const events = tripsOf('E', 120)
  await node.processes.pause('saga')
  for (const event of events) await emit(node, 'trip', event, 'all', event)
  await node.processes.resume('saga')
  const startMs = world.clock.now()
  disturb()
  const [sequence] = await sequencesOf(world, node, ['all'], events.length)
  return { isInOrder: sequence === events.join(' '), elapsedMs: world.clock.now() - startMs }
}

t.test(
  'a busy instance receives its events in order, and at least half as fast as without an order',
  async t => {
    const results = []
    for (const options of [{ order: 'partition' }, {}])
      await onVirtualTime(t, async world => {
        const [node] = await startCluster(world, 3, createApp(options).options)
        results.push(await drainBusyInstance(world, node))
      })
    const [unordered, ordered] = results
    t.same([unordered.isInOrder, ordered.isInOrder], [false, true])
    t.ok(
      ordered.elapsedMs < 2 * unordered.elapsedMs,
      `${ordered.elapsedMs} against ${unordered.elapsedMs} ms`,
    )
  },
)

for (const victim of ['node-2', 'node-3'])
  t.test(`a busy instance keeps its order when ${victim} dies amid its events`, t =>
    onVirtualTime(t, async world => {
      const [node] = await startCluster(world, 3, createApp().options)
      const kill = () => void world.advance(90).then(() => world.kill(victim))
      t.has(await drainBusyInstance(world, node, kill), { isInOrder: true })
    }),
  )

t.test('a busy instance queues its events in order behind one that is parked', t =>
  onVirtualTime(t, async world => {
    const { options, code } = createApp()
    const [node] = await startCluster(world, 1, options)
    const events = tripsOf('E', 40).with(20, 'Poison')
    await node.processes.pause('saga')
    for (const event of events) await emit(node, 'trip', event, 'all', event)
    await node.processes.resume('saga')
    await world.advance(10_000)
    t.same(await inputsOf(node, 'all'), events.slice(0, 20))
    code.isBroken = false
    await node.processes.retryRefused('saga', { all: true })
    t.same(await sequencesOf(world, node, ['all'], events.length), [events.join(' ')])
  }),
)
