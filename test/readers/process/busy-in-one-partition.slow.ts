// The events of one partition need no search, but those of a busy instance must still share their commits.
import t from 'tap'
import { partitionOf } from '../../../src/core/partitions/partition-of.ts'
import { end } from '../../../src/index.ts'
import { hangDeadlineMs } from '../../support/hang-deadline.ts'
import { leaderOf, startCluster } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { createApp, emit, inputsOf, sequencesOf, tripsOf } from './order-app.ts'

t.setTimeout(hangDeadlineMs)

const layouts = {
  'one partition': (options = {}) => ({ ...createApp(options).options, partitions: 1 }),
  'one named group': (options = {}) =>
    createApp({ ...options, filter: { aggregateTypes: ['trip'] } }, { grouped: 'travel' }).options,
}
/** More events than an instance keeps in memory. */
const events = tripsOf('E', 480)

async function storeBacklog(node, types = events): Promise<void> {
  await node.processes.pause('saga')
  for (const type of types) await emit(node, 'trip', type, 'all', type)
  await node.processes.resume('saga')
}

for (const [layout, optionsOf] of Object.entries(layouts))
  t.test(`with ${layout}, a busy instance takes less than half a commit per event`, async t => {
    const elapsedMs = []
    for (const options of [{ order: 'partition' }, {}])
      await onVirtualTime(t, async world => {
        const [node] = await startCluster(world, 3, optionsOf(options))
        await storeBacklog(node)
        const startMs = world.clock.now()
        t.same(await sequencesOf(world, node, ['all'], events.length), [events.join(' ')])
        elapsedMs.push(world.clock.now() - startMs)
      })
    const [oneByOne, chained] = elapsedMs
    t.ok(chained < oneByOne / 2, `${chained} against ${oneByOne} ms`)
  })

t.test('it keeps its order when the leader dies amid its events', t =>
  onVirtualTime(t, async world => {
    const nodes = await startCluster(world, 3, layouts['one partition']())
    const leader = leaderOf(world, 1)
    const node = nodes.find(one => one !== leader)
    await storeBacklog(node)
    await world.until(async () => (await inputsOf(leader, 'all')).length > 30, 'it is under way', {
      everyMs: 1,
    })
    t.ok((await inputsOf(leader, 'all')).length < events.length)
    world.kill(leader.peerId)
    t.same(await sequencesOf(world, node, ['all'], events.length), [events.join(' ')])
  }),
)

t.test('it queues its events in order behind one that is parked', t =>
  onVirtualTime(t, async world => {
    const { options, code } = createApp()
    const [node] = await startCluster(world, 1, { ...options, partitions: 1 })
    const types = events.slice(0, 40).with(20, 'Poison')
    await storeBacklog(node, types)
    await world.advance(10_000)
    t.same(await inputsOf(node, 'all'), types.slice(0, 20))
    code.isBroken = false
    await node.processes.retryRefused('saga', { all: true })
    t.same(await sequencesOf(world, node, ['all'], types.length), [types.join(' ')])
  }),
)

const record = ({ inputs }, { type }) => ({ state: { inputs: [...inputs, type] } })

t.test('no event overtakes its aggregate by following one that a failure of correlate has diverted', t =>
  onVirtualTime(t, async world => {
    const failing = new Set(['Odd', 'E-0', 'E-16'])
    const { options } = createApp({
      onError: 'retry',
      correlate({ type, data }) {
        if (type === 'Odd' && failing.has(type)) throw new Error('not yet')
        return data.trip
      },
      react(state, event) {
        const { type } = event
        if (type === 'E-16' ? failing.delete(type) : failing.has(type)) throw new Error('not yet')
        return record(state, event)
      },
    })
    const [node] = await startCluster(world, 1, { ...options, partitions: 1 })
    const [before, after] = [tripsOf('E', 20), tripsOf('F', 5)]
    for (const type of before) await emit(node, 'trip', type, 'all', 'main')
    await emit(node, 'trip', 'Odd', 'other', 'side')
    await emit(node, 'trip', 'X', 'all', 'side')
    for (const type of after) await emit(node, 'trip', type, 'all', 'main')
    failing.delete('Odd')
    await world.advance(10_000)
    failing.delete('E-0')
    t.same(await sequencesOf(world, node, ['all'], 26), [[...before, 'X', ...after].join(' ')])
  }),
)

for (const [layout, optionsOf] of Object.entries(layouts))
  for (const count of [60, 300])
    t.test(`with ${layout}, a failure of correlate moves only its own event among ${count}`, t =>
      onVirtualTime(t, async world => {
        const [types, odd] = [events.slice(0, count), `E-${count - 20}`]
        const failing = new Set([odd])
        const correlate = ({ type, data }) => {
          if (failing.delete(type)) throw new Error('not yet')
          return data.trip
        }
        const [node] = await startCluster(world, 1, optionsOf({ correlate }))
        await node.processes.pause('saga')
        for (const type of types) await emit(node, 'trip', type, 'all')
        await node.processes.resume('saga')
        const [sequence] = await sequencesOf(world, node, ['all'], count)
        const isOther = (type: string) => type !== odd
        t.same([failing.size, sequence.split(' ').filter(isOther)], [0, types.filter(isOther)])
      }),
    )

t.test(
  'an instance that has ended ignores a backlog of many partitions as fast as another takes it',
  async t => {
    const elapsedMs = []
    for (const second of ['Continue', 'End'])
      await onVirtualTime(t, async world => {
        const { options } = createApp({
          react: (state, event) => (event.type === 'End' ? [end()] : record(state, event)),
        })
        const [node] = await startCluster(world, 3, { ...options, partitions: 12 })
        for (const type of ['Start', second]) await emit(node, 'trip', type, 'all')
        await world.advance(2000)
        await storeBacklog(node, events.slice(0, 240))
        const startMs = world.clock.now()
        const isDone = async () => (await node.status()).reactions.every(({ lag }) => lag === 0)
        await world.until(isDone, 'the backlog is gone', { everyMs: 20 })
        elapsedMs.push(world.clock.now() - startMs)
      })
    const [running, ended] = elapsedMs
    t.ok(ended < 2 * running, `${ended} against ${running} ms`)
  },
)

const corrections = [
  { change: 'other ids', partitions: 1, count: 200, correlate: ({ type }) => type },
  { change: 'other ids', partitions: 6, count: 200, correlate: ({ type }) => type },
  {
    change: 'no id for every second event',
    partitions: 1,
    count: 100,
    correlate: ({ type, data }) => (/[13579]$/.test(type) ? null : data.trip),
  },
]

for (const { change, partitions, count, correlate } of corrections)
  t.test(`a backlog ends soon after correlate was changed to ${change} (partitions: ${partitions})`, t =>
    onVirtualTime(t, async world => {
      const { options, saga } = createApp({
        onError: 'retry',
        react() {
          throw new Error('a bug')
        },
      })
      const [node] = await startCluster(world, 1, { ...options, processes: [], partitions })
      node.parts.reactions.reloadProcess({ definition: saga, file: 'saga' })
      await world.advance(3000)
      for (const type of events.slice(0, 200)) await emit(node, 'trip', type, 'all', type)
      await world.advance(1000)

      const seen = new Set()
      const corrected = createApp({
        onError: 'retry',
        correlate,
        react(state, event) {
          seen.add(event.type)
          return record(state, event)
        },
      })
      node.parts.reactions.reloadProcess({ definition: corrected.saga, file: 'saga', name: 'saga' })
      await world.advance(5000)
      t.equal(seen.size, count)
    }),
  )

for (const partitions of [1, 6])
  t.test(
    `no event overtakes its aggregate by following one of an earlier leader (partitions: ${partitions})`,
    t =>
      onVirtualTime(t, async world => {
        const code = { isCorrected: false, failuresLeft: 1 }
        const { options } = createApp({
          onError: 'retry',
          correlate: ({ data }) => (code.isCorrected ? data.trip.toLowerCase() : data.trip),
          react(state, event) {
            const fails = code.isCorrected
              ? event.type === 'A-0' && code.failuresLeft-- > 0
              : event.data.trip === 'ALL'
            if (fails) throw new Error('not yet')
            return record(state, event)
          },
        })
        const nodes = await startCluster(world, 3, { ...options, partitions })
        const leader = leaderOf(world, partitionOf({ type: 'trip', id: 'a' }, partitions))
        const node = nodes.find(one => one !== leader)
        const stuck = tripsOf('A', 6)
        for (const [at, type] of stuck.entries()) {
          await emit(node, 'trip', type, 'ALL', 'a')
          await emit(node, 'trip', `B-${at}`, 'all', 'b')
        }
        await world.advance(3000)
        world.kill(leader.peerId)
        code.isCorrected = true
        await world.advance(15_000)
        t.same(
          (await inputsOf(node, 'all')).filter(type => stuck.includes(type)),
          stuck,
        )
      }),
  )
