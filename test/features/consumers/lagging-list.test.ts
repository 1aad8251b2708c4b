// A leader that has not yet received a reset must not report the position from before it.
import t from 'tap'
import { partitionOf } from '../../../src/core/partitions/partition-of.ts'
import { consumersKey } from '../../../src/readers/consumer/consumer.ts'
import { add, healAll, leaderOf, startCluster } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const partitions = 3

t.test('a new filter keeps the position of the reset before it', t =>
  onVirtualTime(
    t,
    async world => {
      const nodes = await startCluster(world, 3, { partitions })
      const listLeader = leaderOf(world, partitionOf(consumersKey, partitions))
      const id = [...'abcdefgh'].find(
        id => leaderOf(world, partitionOf({ type: 'counter', id }, partitions)) !== listLeader,
      )
      const { position } = await listLeader.execute('counter', id, add(1))
      const lagging = leaderOf(world, position.partition)
      const third = nodes.find(node => node !== listLeader && node !== lagging)
      await third.consumers.create('mail', { from: 'now' })
      await world.advance(500)

      world.network.mute(listLeader.peerId, lagging.peerId)
      world.clock.after(300, () => healAll(world))
      const first = await third.consumers.reset('mail', { from: 'start' })
      await third.consumers.reset('mail', { filter: { aggregateTypes: ['counter'] } })
      t.ok(first.lag > 0 || first.unknown.includes(position.partition), 'the reset reports no old position')
      await world.advance(2000)
      t.match((await third.consumers.pull('mail')).events, [{ position }])
    },
    { engine: 'raft' },
  ),
)

t.test('a reset through a lagging node does not bring back a removed consumer', t =>
  onVirtualTime(
    t,
    async world => {
      const nodes = await startCluster(world, 3, { partitions })
      const listLeader = leaderOf(world, partitionOf(consumersKey, partitions))
      const [lagging, third] = nodes.filter(node => node !== listLeader)
      await third.consumers.create('mail', { from: 'now' })
      await world.advance(500)

      world.network.mute(listLeader.peerId, lagging.peerId)
      await third.consumers.remove('mail')
      healAll(world)
      await t.rejects(lagging.consumers.reset('mail', { from: 'start' }), { code: 'ENTITY_NOT_FOUND' })
      t.same(await third.consumers.list(), [])
    },
    { engine: 'raft' },
  ),
)

t.test('a reset does not bring back a consumer that is removed during the call', t =>
  onVirtualTime(
    t,
    async world => {
      const [first, second, third] = await startCluster(world, 3, { partitions: 6 })
      await first.consumers.create('mail', { from: 'now' })
      await world.advance(500)

      await Promise.all([
        t.rejects(first.consumers.reset('mail', { from: 'now' }), { code: 'ENTITY_NOT_FOUND' }),
        second.consumers.remove('mail'),
      ])
      await world.advance(2000)
      t.same(await third.consumers.list(), [])
    },
    { engine: 'raft' },
  ),
)

t.test('a projection that is removed while it opens is not refused as missing', t =>
  onVirtualTime(
    t,
    async world => {
      const [first, second] = await startCluster(world, 3, { partitions: 6 })
      const state = { filter: {}, progress: [] }
      const results = new Set()
      for (let delayMs = 0; delayMs < 50; delayMs += 2) {
        await first.projections.open('revenue', state)
        await world.advance(300)
        const [opening] = await Promise.allSettled([
          first.projections.open('revenue', state, { needsEnded: false }),
          world.advance(delayMs).then(() => second.consumers.remove('revenue')),
        ])
        results.add(opening.reason?.code ?? 'opened')
      }
      // A removal can also fall into the check of its progress. The caller retries that.
      results.delete('UNAVAILABLE')
      t.same([...results], ['opened'])
    },
    { engine: 'raft' },
  ),
)
