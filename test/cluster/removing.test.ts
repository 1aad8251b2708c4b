// Removing nodes that are dead, quickly one after the other, and what those hear that were removed.
import t from 'tap'
import { controllerPartition } from '../../src/core/partition-of.ts'
import { peerIdOf } from '../../src/core/replica-id.ts'
import { createRpc } from '../../src/mesh/create-rpc.ts'
import { encodeRaftFrame } from '../../src/partition/raft-frame.ts'
import { systemClock } from '../../src/platform/system-clock.ts'
import type { MemoryCluster, MemoryNode } from '../runtime/memory-cluster.ts'
import { settle } from '../runtime/settle.ts'
import { add, leaderOf, required, startCluster } from '../runtime/steering.ts'
import { eventually } from '../support/eventually.ts'

const partitions = 8

const remove = (from: MemoryNode, peerId: string, timeoutMs = 60_000): Promise<void> =>
  from.parts.controller.submit({ type: 'remove-node', peerId }, { timeoutMs })

const seatedIn = (cluster: MemoryCluster, partition: number): readonly string[] => {
  const { voters, learners } = required(
    leaderOf(cluster, partition)?.parts.engine.status(partition),
  ).configuration
  return [...voters, ...learners].map(peerIdOf)
}

t.test('two nodes that work are removed at once: no partition is left without a majority', async t => {
  const cluster = await startCluster(5, { partitions })
  t.teardown(() => cluster.stop())
  // Two that hold a partition together: without waiting, the third of it would be alone.
  const controller = required(leaderOf(cluster, controllerPartition))
  const partition = required(
    controller.parts
      .dataPartitions()
      .find(one => cluster.nodes.filter(node => node !== controller && node.parts.isLocal(one)).length >= 2),
  )
  const victims = cluster.nodes
    .filter(node => node !== controller && node.parts.isLocal(partition))
    .slice(0, 2)
  const ids = Array.from({ length: 20 }, (_, n) => `counter-${n}`)
  for (const id of ids) await controller.execute(id, add(1))
  await Promise.all(victims.map(({ peerId }) => remove(controller, peerId)))
  for (const victim of victims) {
    await eventually(() => victim.removals.length > 0, `${victim.peerId} is told`)
    t.match(victim.removals, [{ hasLeft: false, error: { code: 'MEMBER_REMOVED' } }])
    victim.crash()
  }
  await settle(cluster)
  for (const id of ids) t.match(await controller.load(id), { state: { total: 1 } }, id)
  for (let one = controllerPartition; one <= partitions; one += 1)
    t.notOk(seatedIn(cluster, one).some(peerId => victims.some(victim => victim.peerId === peerId)))
})

t.test('two dead nodes are replaced on the others', async t => {
  const cluster = await startCluster(5, { partitions })
  t.teardown(() => cluster.stop())
  const dead = cluster.nodes.slice(3)
  const [first] = cluster.nodes.map(required)
  // A partition that loses two of its three needs them back; so the second dies when the first was replaced.
  for (const node of dead) {
    node.crash()
    await remove(required(first), node.peerId)
    await settle(cluster)
  }
  for (let one = 1; one <= partitions; one += 1)
    t.same([...seatedIn(cluster, one)].sort(), ['node-1', 'node-2', 'node-3'])
  t.match(await required(first).execute('a', add(1)), { type: 'accepted' })
})

t.test('a node that is needed until replicas have moved, or for ever, is not removed', async t => {
  const cluster = await startCluster(4, { partitions: 1 })
  t.teardown(() => cluster.stop())
  // The replica's next place is down, so that the move cannot end.
  const spare = required(cluster.nodes.find(node => !node.parts.isLocal(1)))
  const holders = cluster.nodes.filter(node => node !== spare)
  spare.crash()
  const [a, b, c] = holders.map(required)
  await remove(required(c), required(a).peerId)
  required(a).crash()
  // For the controller's group it may be final: that depends on where its voters are.
  const why =
    /node-\d is needed(: without it| until replicas have moved: without it)|whether node-\d is needed is not known/
  // The last attempt before its deadline may be cut off before it knows why, or there is an election.
  let said = ''
  await eventually(
    async () => {
      said = await remove(required(c), required(b).peerId, 1500).then(() => 'it was removed', String)
      return why.test(said) || said === 'it was removed'
    },
    () => said,
  )
  t.match(said, why)
  t.match(await required(b).execute('a', add(1)), { type: 'accepted' })
  t.equal(required(b).parts.state().nodes.get(required(b).peerId)?.state, 'active')
})

t.test('a node that was removed while it was down learns it from any member, and does no harm', async t => {
  const cluster = await startCluster(4, { partitions })
  t.teardown(() => cluster.stop())
  const [first, , , last] = cluster.nodes.map(required)
  const { store } = required(last)
  required(last).crash()
  await remove(required(first), 'node-4')
  await settle(cluster)
  const terms = (): number[] =>
    required(first)
      .parts.engine.partitions()
      .map(partition => required(first).parts.engine.status(partition)?.term ?? 0)
  const before = terms()
  const back = await cluster.start('node-4', { store })
  await eventually(() => back.removals.length > 0, 'it is told')
  t.match(back.removals, [
    {
      hasLeft: false,
      error: {
        code: 'MEMBER_REMOVED',
        message:
          'node node-4 was removed from cluster test-cluster for ever; start it with an empty data directory',
      },
    },
  ])
  await eventually(
    () =>
      back.parts.engine
        .partitions()
        .every(partition => back.parts.engine.status(partition)?.role !== 'leader'),
    'it leads nothing',
  )
  t.same(terms(), before, 'no term was raised')
  await t.rejects(back.execute('a', add(1), { timeoutMs: 500 }), { code: 'UNAVAILABLE' })
  back.crash()
})

t.test('a stranger that speaks as a leader of the cluster is not heard, and raises no term', async t => {
  const cluster = await startCluster(3, { partitions: 1 })
  t.teardown(() => cluster.stop())
  const [first] = cluster.nodes.map(required)
  const listener = required(first)
  const status = required(listener.parts.engine.status(1))
  const mesh = cluster.network.createMesh({ peerId: 'stranger' })
  await mesh.start()
  t.teardown(() => mesh.stop())
  await mesh.connect('/memory/node-1', { signal: AbortSignal.timeout(60_000) })
  const frameFrom = (fromStorage: string): Uint8Array =>
    encodeRaftFrame({
      clusterId: 'test-cluster',
      fromStorage,
      toStorage: listener.store.storageId,
      messages: [
        {
          partition: 1,
          message: {
            type: 'heartbeat',
            from: `stranger/${fromStorage}`,
            to: listener.parts.engine.id,
            term: status.term + 100,
            commit: 0,
            readRound: 0,
          },
        },
      ],
    })
  mesh.send('node-1', 'raft', frameFrom('s'))
  // What is sent after it on the same way, and answered, shows that it has arrived.
  const rpc = createRpc({ mesh, clock: systemClock })
  t.teardown(() => rpc.close())
  t.teardown(() => rpc.close())
  await rpc.request('node-1', 'cluster.describe', new Uint8Array(), { timeoutMs: 60_000 })
  t.equal(listener.parts.membership.maySpeak('stranger'), false)
  t.match(await listener.execute('a', add(1)), { type: 'accepted' })
  t.equal(listener.parts.engine.status(1)?.term, status.term)
})

t.test('a node that knows an old log only listens to the leaders that its members vouch for', async t => {
  const cluster = await startCluster(3, { partitions: 1 })
  t.teardown(() => cluster.stop())
  const { store, peerId } = required(cluster.nodes[2])
  required(cluster.nodes[2]).crash()
  // They join while it is away, and lead what it is to follow.
  for (const name of ['node-4', 'node-5']) await cluster.start(name)
  const back = await cluster.start(peerId, { store })
  await settle(cluster)
  for (const name of ['node-4', 'node-5']) t.equal(back.parts.membership.maySpeak(name), true)
})

t.test('without a majority the controller changes nothing and says who is missing; data goes on', async t => {
  const cluster = await startCluster(3, { partitions, replicas: 1 })
  t.teardown(() => cluster.stop())
  const [first] = cluster.nodes.map(required)
  const survivor = required(first)
  for (const node of cluster.nodes.slice(1)) node.crash()
  await eventually(() => survivor.parts.controller.leader() === null, 'the controller has no leader')
  const message =
    /the controller has no leader: 2 of its 3 voters cannot be reached: node-2 \(node-2\), node-3 \(node-3\)/
  await t.rejects(remove(survivor, 'node-3', 500), { code: 'UNAVAILABLE', message })
  const held = survivor.parts.dataPartitions().filter(partition => survivor.parts.isLocal(partition))
  for (const partition of held) t.equal(survivor.parts.engine.status(partition)?.role, 'leader')
})
