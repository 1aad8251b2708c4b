// The events of one partition need no search, but those of a busy instance must still share their commits.
import t from 'tap'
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
