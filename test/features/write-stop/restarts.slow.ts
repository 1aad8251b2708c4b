// A stopped cluster writes nothing, whatever happens to its nodes.

import t from 'tap'
import { leaderOf, membersOf, nextLeader, startCluster, startMember } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { examine, order, pay, refusal } from './stops.ts'

const options = { partitions: 3, aggregates: [order] }
const ids = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h']

for (const engine of ['raft', 'database'] as const)
  t.test(`with the engine ${engine}, a stop outlasts the restart of every node`, t =>
    onVirtualTime(
      t,
      async world => {
        const [node, other] = await startCluster(world, 3, options)
        const first = await pay(node, 'a', 1, { commandId: 'first' })
        t.match(await other.stopWrites(), { unfinished: [], silentMembers: [], archive: null })
        const before = await examine(node.backup())
        t.equal(before.isStopped, true)

        for (const { peerId } of world.nodes()) world.kill(peerId)
        const [again] = await Promise.all([1, 2, 3].map(n => startMember(world, `node-${n}`, options)))
        for (const id of ids) await t.rejects(pay(again, id, 1, { timeoutMs: 30_000 }), refusal)
        await t.rejects(again.execute('order', 'a', { type: 'Refuse', data: {} }), refusal)
        t.match(await pay(again, 'a', 1, { commandId: 'first', retry: true }), {
          replayed: true,
          position: first.position,
        })
        t.match(await again.loadAggregate('order', 'a'), { state: { events: 1 } })
        t.match((await again.status()).problems.join('\n'), /writes are stopped.*resume-writes/)
        await again.stopWrites()
        t.same(await examine(again.backup()), before, 'a repeated stop adds nothing either')

        t.same(await again.resumeWrites(), { wasStopped: true })
        t.equal((await examine(again.backup())).isStopped, false)
        for (const id of ids) t.match(await pay(again, id), { type: 'accepted' })
        t.notMatch((await again.status()).problems.join('\n'), /writes/)
        t.same(await again.resumeWrites(), { wasStopped: false })
      },
      { engine },
    ),
  )

t.test('a new leader that has not heard from the controller finds the stop in its partition', t =>
  onVirtualTime(
    t,
    async world => {
      const nodes = await startCluster(world, 3, { ...options, partitions: 1 })
      const old = leaderOf(world, 1)
      const { writes } = old.parts.state()
      await old.stopWrites()
      await world.advance(500)
      for (const { parts } of nodes) Object.assign(parts.state(), { writes })
      world.kill(old.peerId)
      await t.rejects(pay(await nextLeader(world, 1, old), 'a'), refusal)
    },
    { engine: 'raft' },
  ),
)

t.test('a stop that lacks a quorum says what to do, and can be repeated', t =>
  onVirtualTime(
    t,
    async world => {
      const [node] = await startCluster(world, 3, options)
      const stopping = node.stopWrites({ waitMs: 0, timeoutMs: 5000 })
      await world.until(() => node.parts.state().writes.stop !== null, 'the stop begins', { everyMs: 1 })
      for (const { peerId } of membersOf(world).slice(1)) world.kill(peerId)
      await t.rejects(stopping, { code: 'UNAVAILABLE', message: /not complete.*Repeat stop-writes/ })
      t.match((await node.status()).problems.join('\n'), /stop-writes has not finished/)
      await startMember(world, 'node-2', options)
      t.match(await node.stopWrites(), { silentMembers: ['node-3'] })
      t.equal((await examine(node.backup())).isStopped, true)
    },
    { engine: 'raft' },
  ),
)
