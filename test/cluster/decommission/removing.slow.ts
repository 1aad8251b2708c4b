// Removing members, in quick succession and while they are down, and what a removed node does afterwards.
import t from 'tap'
import { controllerPartition } from '../../../src/core/partitions/partition-of.ts'
import { peerIdOf } from '../../../src/core/partitions/replica-id.ts'
import { createRpc } from '../../../src/mesh/create-rpc.ts'
import { encodeRaftFrame } from '../../../src/replication/raft-frame.ts'
import { counter } from '../../support/counter.ts'
import {
  add,
  exitOf,
  leaderOf,
  type Member,
  membersOf,
  required,
  settle,
  startCluster,
  startMember,
  startUntilExit,
} from '../../support/steering.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'

const partitions = 8

const remove = (from: Member, peerId: string, timeoutMs = 60_000): Promise<void> =>
  from.parts.controller.submit({ type: 'remove-node', peerId }, { timeoutMs })

const seatedIn = (world: World, partition: number): readonly string[] => {
  const { voters, learners } = required(
    leaderOf(world, partition)?.parts.engine.status(partition),
  ).configuration
  return [...voters, ...learners].map(peerIdOf)
}

t.test('removing two running nodes at once leaves every partition with a quorum', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 5, { partitions })
    // The two share a partition. If both went at once, its third replica would be alone.
    const controller = required(leaderOf(world, controllerPartition))
    const partition = required(
      controller.parts
        .dataPartitions()
        .find(
          one => membersOf(world).filter(node => node !== controller && node.parts.isLocal(one)).length >= 2,
        ),
    )
    const victims = membersOf(world)
      .filter(node => node !== controller && node.parts.isLocal(partition))
      .slice(0, 2)
    const ids = Array.from({ length: 20 }, (_, n) => `counter-${n}`)
    for (const id of ids) await controller.execute(counter, id, add(1))
    const exits = victims.map(victim => exitOf(world, victim))
    await Promise.all(victims.map(({ peerId }) => remove(controller, peerId)))
    for (const exit of exits) t.match(await exit, { code: 'MEMBER_REMOVED' })
    await settle(world)
    for (const id of ids) t.match(await controller.loadAggregate(counter, id), { state: { total: 1 } }, id)
    for (let one = controllerPartition; one <= partitions; one += 1)
      t.notOk(seatedIn(world, one).some(peerId => victims.some(victim => victim.peerId === peerId)))
  }),
)

t.test('the replicas of two dead nodes move to the others', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 5, { partitions })
    const dead = membersOf(world).slice(3)
    const [first] = membersOf(world)
    // A partition cannot survive the loss of two of three replicas, so the second node dies after the first is replaced.
    for (const node of dead) {
      world.kill(node.peerId)
      await remove(required(first), node.peerId)
      await settle(world)
    }
    for (let one = 1; one <= partitions; one += 1)
      t.same([...seatedIn(world, one)].sort(), ['node-1', 'node-2', 'node-3'])
    t.match(await required(first).execute(counter, 'a', add(1)), { type: 'accepted' })
  }),
)

t.test('a node cannot be removed while a pending move needs it', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 4, { partitions: 1 })
    // The target of the move is down, so the move cannot finish.
    const spare = required(membersOf(world).find(node => !node.parts.isLocal(1)))
    // The first node to be removed must not be one that the controller needs.
    const { voters } = required(spare.parts.engine.status(controllerPartition)).configuration
    const votes = ({ parts }: Member): number => Number(voters.includes(parts.engine.id))
    const holders = membersOf(world)
      .filter(node => node !== spare)
      .sort((a, b) => votes(a) - votes(b))
    world.kill(spare.peerId)
    const [a, b, c] = holders.map(required)
    await Promise.all([exitOf(world, required(a)), remove(required(c), required(a).peerId)])
    // Depending on where the voters of the controller are, the refusal is temporary or final.
    const why =
      /node-\d is needed(: without it| until replicas have moved: without it)|cannot determine whether node node-\d is needed/
    // An election can make an attempt time out before the reason is known.
    let said = ''
    await world.until(
      async () => {
        said = await remove(required(c), required(b).peerId, 1500).then(() => 'it was removed', String)
        return why.test(said) || said === 'it was removed'
      },
      () => said,
    )
    t.match(said, why)
    t.match(await required(b).execute(counter, 'a', add(1)), { type: 'accepted' })
    t.equal(required(b).parts.state().nodes.get(required(b).peerId)?.state, 'active')
  }),
)

t.test('a node that was removed while it was down exits on restart and disturbs no leader', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 4, { partitions })
    const [first, , , last] = membersOf(world)
    world.kill(required(last).peerId)
    await remove(required(first), 'node-4')
    await settle(world)
    const terms = (): number[] =>
      required(first)
        .parts.engine.partitions()
        .map(partition => required(first).parts.engine.status(partition)?.term ?? 0)
    const before = terms()
    t.match(await startUntilExit(world, 'node-4'), {
      code: 'MEMBER_REMOVED',
      message: `node node-4 was permanently removed from cluster ${required(first).clusterId}; start it with an empty data directory`,
    })
    t.same(terms(), before, 'no term was raised')
  }),
)

t.test('a node that has learned of its removal refuses to start, even if no member is reachable', t =>
  onVirtualTime(t, async world => {
    const [first] = await startCluster(world, 4, { partitions: 1 })
    // The node is down, so its own copy of the controller's log lacks the removal.
    world.kill('node-4')
    await remove(required(first), 'node-4')
    await settle(world)
    await startUntilExit(world, 'node-4')
    for (const { peerId } of world.nodes()) world.kill(peerId)
    t.match(await startUntilExit(world, 'node-4'), { code: 'MEMBER_REMOVED' })
  }),
)

t.test('a Raft message from a non-member is ignored and raises no term', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 3, { partitions: 1 })
    const [first] = membersOf(world)
    const listener = required(first)
    const status = required(listener.parts.engine.status(1))
    const mesh = world.network.createMesh({ peerId: 'stranger' })
    await mesh.start()
    await mesh.connect('/memory/node-1', { signal: new AbortController().signal })
    const frameFrom = (fromStorage: string): Uint8Array =>
      encodeRaftFrame({
        clusterId: listener.clusterId,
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
    // The answer to a later request on the same connection shows that the frame has arrived.
    const rpc = createRpc({ mesh, clock: world.clock })
    await rpc.request('node-1', 'cluster.describe', new Uint8Array(), { timeoutMs: 60_000 })
    t.equal(listener.parts.membership.maySpeak('stranger'), false)
    t.match(await listener.execute(counter, 'a', add(1)), { type: 'accepted' })
    t.equal(listener.parts.engine.status(1)?.term, status.term)
  }),
)

t.test('a node with an outdated member list accepts new leaders that known members vouch for', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 3, { partitions: 1 })
    const { peerId } = required(membersOf(world)[2])
    world.kill(required(membersOf(world)[2]).peerId)
    // These nodes join while it is down, and may become its leaders.
    for (const name of ['node-4', 'node-5']) await startMember(world, name)
    const back = await startMember(world, peerId)
    await settle(world)
    for (const name of ['node-4', 'node-5']) t.equal(back.parts.membership.maySpeak(name), true)
  }),
)

t.test('without quorum the controller names the missing voters, and data partitions keep their leaders', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 3, { partitions, replicas: 1 })
    const [first] = membersOf(world)
    const survivor = required(first)
    for (const node of membersOf(world).slice(1)) world.kill(node.peerId)
    await world.until(() => survivor.parts.controller.leader() === null, 'the controller has no leader')
    const message =
      /the controller has no leader: 2 of its 3 voters cannot be reached: node-2 \(node-2\), node-3 \(node-3\)/
    await t.rejects(remove(survivor, 'node-3', 500), { code: 'UNAVAILABLE', message })
    const held = survivor.parts.dataPartitions().filter(partition => survivor.parts.isLocal(partition))
    for (const partition of held) t.equal(survivor.parts.engine.status(partition)?.role, 'leader')
  }),
)
