// The causal order of a process manager when a queue or a read window is full, or an event has no instance.
import t from 'tap'
import { defineAggregate } from '../../../src/index.ts'
import { pause } from '../../../src/time/waiting.ts'
import { startCluster } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { createApp, emit, inputsOf, tripsOf } from './order-app.ts'

t.setTimeout(180_000)

/** Stores one event for each of the trips, with a single command. */
const bulk = defineAggregate({
  type: 'bulk',
  emptyState: {},
  apply: state => state,
  handle: (_, { data }) => data.trips.map(trip => ({ type: 'Noted', data: { trip } })),
})

async function startPaused(world, fields, partitions = 1) {
  const { options, code } = createApp({ filter: undefined, ...fields })
  const aggregates = [...options.aggregates, bulk]
  const [node] = await startCluster(world, 1, { ...options, aggregates, partitions })
  await node.processes.pause('saga')
  return { node, code }
}

async function emitMany(node, trips: readonly string[]): Promise<void> {
  for (let from = 0; from < trips.length; from += 100)
    await node.execute('bulk', 'b', { type: 'Note', data: { trips: trips.slice(from, from + 100) } })
}

/** The instance sends a command that is rejected, and then fails at its next event. */
async function rejectAndFail(node, trip: string): Promise<void> {
  await emit(node, 'parcel', 'Ship', trip)
  for (const event of ['StopRequested', 'Poison']) await emit(node, 'trip', event, trip)
}

t.test('a parked event is listed although its instance has filled its queue and the read window', t =>
  onVirtualTime(t, async world => {
    const { node } = await startPaused(world, {})
    await rejectAndFail(node, 'x')
    await emitMany(node, Array(2400).fill('x'))
    await node.processes.resume('saga')
    await world.advance(20_000)
    t.same((await node.processes.refused('saga')).map(({ command }) => command).sort(), ['Poison', 'Stop'])
  }),
)

t.test('a rejection that waits does not stop the commands of other instances after 5,000 steps', t =>
  onVirtualTime(t, async world => {
    const { node } = await startPaused(world, { onError: 'retry' })
    await rejectAndFail(node, 'x')
    await emitMany(node, Array(15).fill(tripsOf('other', 400)).flat())
    await node.processes.resume('saga')
    await world.advance(10_000)
    await emit(node, 'trip', 'StopRequested', 'free')
    await world.advance(5000)
    t.same(await inputsOf(node, 'free'), ['StopRequested', 'Packed', 'Shipped'])
  }),
)

t.test('no event of a busy instance overtakes an event of its aggregate at which correlate throws', t =>
  onVirtualTime(t, async world => {
    const correlate = ({ type, data }) => (type === 'Garbled' ? data.missing.trip : data.trip)
    const { node } = await startPaused(world, { correlate })
    await emitMany(node, Array(10).fill('x'))
    for (const event of ['Garbled', 'Redeemed']) await emit(node, 'voucher', event, 'x')
    await node.processes.resume('saga')
    await world.advance(10_000)
    t.same(await inputsOf(node, 'x'), Array(10).fill('Noted'))
  }),
)

for (const [order, partitions] of [
  [undefined, 1],
  [undefined, 6],
  ['partition', 6],
] as const)
  t.test(
    `a backlog shares commits again after a throw of correlate: ${order ?? 'causal'} order, ${partitions} partitions`,
    t =>
      onVirtualTime(t, async world => {
        let isBroken = true
        const correlate = ({ data }) => (isBroken && data.trip === 'odd' ? data.missing.trip : data.trip)
        const react = ({ inputs }, { sequence }) => ({ state: { inputs: [...inputs, sequence] } })
        const { node } = await startPaused(world, { correlate, react, order, onError: 'retry' }, partitions)
        const trips = tripsOf('trip', 100)
        await emitMany(node, ['odd', ...Array(30).fill(trips).flat()])
        await node.processes.resume('saga')
        await world.advance(1000)
        const { store } = world.diskOf(node.peerId)
        const { write } = store
        const writes = t.capture(store, 'write', batch =>
          pause(world.processOf(node.peerId).clock, 2).then(() => write(batch)),
        )
        isBroken = false
        // New events make the cursor read on while the separate lane still has rows.
        for (let round = 0; round < 40; round += 1) {
          await emitMany(node, ['late'])
          await world.advance(250)
        }
        await world.advance(30_000)
        const count = writes().length
        t.ok(count < 2000, `${count} commits for 3,000 events, of which 1,000 were read while it threw`)
        const sequences = Array.from({ length: 30 }, (_, round) => 100 * round + 9)
        t.same(await inputsOf(node, 'trip-7'), sequences)
      }),
  )

t.test('a failing event in the separate lane does not stop the reading in the partition order', t =>
  onVirtualTime(t, async world => {
    const failing = new Set(['Odd'])
    const correlate = ({ type, data }) => (failing.has(type) ? data.missing.trip : data.trip)
    const { node } = await startPaused(world, { correlate, order: 'partition', onError: 'retry' })
    for (const type of ['Odd', 'Poison']) await emit(node, 'trip', type, 'x', 'side')
    await node.processes.resume('saga')
    await world.advance(1000)
    failing.clear()
    await world.advance(10_000)
    await emit(node, 'trip', 'Started', 'free', 'main')
    await world.advance(1000)
    t.same([await inputsOf(node, 'x'), await inputsOf(node, 'free')], [['Odd'], ['Started']])
  }),
)

t.test('nor does a separate lane that waits for the full queue of an instance', t =>
  onVirtualTime(t, async world => {
    const failing = new Set(['Odd'])
    const correlate = ({ type, data }) => (failing.has(type) ? data.missing.trip : data.trip)
    const { node } = await startPaused(world, { correlate, order: 'partition' })
    await node.processes.resume('saga')
    await emit(node, 'trip', 'Poison', 'x')
    await world.advance(20_000)
    await emitMany(node, Array(1100).fill('x'))
    await world.advance(10_000)
    await emit(node, 'trip', 'Odd', 'y', 'side')
    await emit(node, 'trip', 'Noted', 'x', 'side')
    await world.advance(50)
    failing.clear()
    await world.advance(10_000)
    await emit(node, 'trip', 'Started', 'free')
    await world.advance(1000)
    t.same([await inputsOf(node, 'y'), await inputsOf(node, 'free')], [['Odd'], ['Started']])
  }),
)
