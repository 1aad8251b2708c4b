// A leaving node first moves its replicas away, even if nodes crash meanwhile. Then it is removed and exits.
import t from 'tap'
import { emptyClusterState } from '../../../src/cluster/cluster-state.ts'
import { createLeaving, type LeaveProgress } from '../../../src/cluster/decommission/leaving.ts'
import { controllerPartition } from '../../../src/core/partitions/partition-of.ts'
import { peerIdOf } from '../../../src/core/partitions/replica-id.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'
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

const partitions = 6

/** Adds one to eight counters in turn through this node, until it is stopped. */
function steadyClient(world: World, node: Member) {
  let isOver = false
  const counts = new Map<string, number>()
  const loops = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'].map(async id => {
    while (!isOver) {
      await node.execute(counter, id, add(1), { timeoutMs: 60_000 })
      counts.set(id, (counts.get(id) ?? 0) + 1)
      await world.advance(50)
    }
  })
  return {
    total: () => [...counts.values()].reduce((sum, count) => sum + count, 0),
    async stop() {
      isOver = true
      await Promise.all(loops)
      return counts
    },
  }
}

const stateOf = (world: World, peerId: string): string | undefined =>
  required(membersOf(world).find(node => node.peerId !== peerId))
    .parts.state()
    .nodes.get(peerId)?.state

const isSeatedAnywhere = (world: World, peerId: string): boolean =>
  Array.from({ length: partitions + 1 }, (_, partition) => leaderOf(world, partition)).some(leader => {
    if (leader === undefined) return true
    return leader.parts.engine.partitions().some(partition => {
      const status = leader.parts.engine.status(partition)
      if (status?.role !== 'leader') return false
      const { voters, learners } = status.configuration
      return [...voters, ...learners].some(id => peerIdOf(id) === peerId)
    })
  })

/** Returns when the node has left and its process has ended. */
async function leave(world: World, node: Member, options?: Parameters<Member['leave']>[0]) {
  const [exit] = await Promise.all([exitOf(world, node), node.leave(options)])
  return exit
}

const isGone = (world: World, peerId: string): Promise<void> =>
  world.until(
    () => stateOf(world, peerId) === 'removed' && !isSeatedAnywhere(world, peerId),
    `${peerId} is removed and has no seat`,
  )

t.test('replicas move away before the node leaves, while commands continue', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 4, { partitions })
    const leaver = required(leaderOf(world, 1))
    const client = steadyClient(world, required(membersOf(world).find(node => node !== leaver)))
    const reports: LeaveProgress[] = []
    const before = client.total()
    t.equal(await leave(world, leaver, { onProgress: progress => reports.push(progress) }), 'left')
    await settle(world)
    await world.until(() => client.total() > before, 'commands went on')
    const counts = await client.stop()
    t.ok((reports[0]?.total ?? 0) > 0, 'it had replicas')
    t.match(reports[0], { copiesLeft: 3, copiesWanted: 3 })
    t.ok(
      reports.every(
        ({ replicas }, index) => replicas <= (reports[index - 1]?.replicas ?? Number.POSITIVE_INFINITY),
      ),
      'the number of its replicas never rises',
    )
    for (const node of membersOf(world))
      for (const [id, count] of counts)
        t.same((await node.loadAggregate(counter, id)).state, { total: count }, `${node.peerId} ${id}`)
    await t.rejects(startMember(world, leaver.peerId), { code: 'MEMBER_REMOVED' }, 'it cannot rejoin')
  }),
)

t.test('a replica does not count as moved while its leader is unreachable', async t => {
  const clock = createManualClock()
  const configuration = { voters: ['a/s', 'b/s', 'c/s'], learners: [] } as const
  const seat = { partition: 1, term: 1, isSure: true, leader: 'b', index: 1, configuration }
  let isSilent = false
  const settings = { clusterId: 'c', topic: 't', scope: 's', partitions: 1, replicas: 3 }
  const leaving = createLeaving({
    self: 'a',
    clock,
    countsCopies: true,
    controller: {
      state: () => ({ ...emptyClusterState, settings }),
      leader: () => 'b',
      submit: async () => {},
      onChange() {},
    } as never,
    survey: { gather: async () => new Map(isSilent ? [] : [[1, [seat]]]) },
    isReachable: () => true,
    isRemoved: () => false,
  })
  const reports: LeaveProgress[] = []
  const left = leaving.leave({ onProgress: progress => reports.push(progress) })
  await clock.advance(1000)
  isSilent = true
  await clock.advance(5000)
  t.match(reports.at(-1), { replicas: 1, total: 1, waitsFor: ['partition 1 has no leader'] })
  leaving.stop()
  const stopped = t.rejects(left, { code: 'SHUTTING_DOWN' })
  await clock.advance(1000)
  await stopped
})

t.test('two successive leaders of the controller can leave', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 4, { partitions })
    for (let n = 0; n < 2; n += 1) {
      const leader = required(leaderOf(world, controllerPartition))
      await required(membersOf(world).find(node => node !== leader)).execute(counter, 'a', add(1))
      t.equal(await leave(world, leader), 'left')
      await settle(world)
    }
    t.match(await required(membersOf(world)[0]).loadAggregate(counter, 'a'), { state: { total: 2 } })
  }),
)

t.test('a node that crashes while leaving is still removed, and exits when it restarts', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 4, { partitions })
    const leaver = required(membersOf(world)[3])
    const leaving = leaver.leave()
    leaving.catch(() => {})
    await world.until(() => stateOf(world, 'node-4') === 'draining', 'it is leaving', { everyMs: 5 })
    world.kill(leaver.peerId)
    await isGone(world, 'node-4')
    t.match(await startUntilExit(world, 'node-4'), {
      code: 'MEMBER_REMOVED',
      message: `node-4 was permanently removed from cluster ${leaver.clusterId}`,
    })
    await settle(world)
    t.match(await required(membersOf(world)[0]).execute(counter, 'a', add(1)), { type: 'accepted' })
  }),
)

t.test('a crash of the leader of the controller only delays a leave', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 5, { partitions })
    const leader = required(leaderOf(world, controllerPartition))
    const leaver = required(membersOf(world).find(node => node !== leader))
    const leaving = leave(world, leaver)
    await world.until(() => stateOf(world, leaver.peerId) !== 'active', 'it is leaving', { everyMs: 5 })
    const { peerId } = leader
    world.kill(leader.peerId)
    await startMember(world, peerId)
    t.equal(await leaving, 'left')
    await settle(world)
  }),
)

t.test('a leave reports the unreachable node that it waits for, and can be cancelled', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 4, { partitions })
    // The node that goes down is the only one that can take over the leaver's replica of partition 1.
    const leaver = required(leaderOf(world, 1))
    const transferee = required(membersOf(world).find(node => !node.parts.isLocal(1)))
    const wanted = [...leaver.parts.state().wanted]
    const { peerId } = transferee
    world.kill(transferee.peerId)
    let waitsFor: readonly string[] = []
    const leaving = leaver.leave({
      onProgress: progress => {
        waitsFor = progress.waitsFor
      },
    })
    leaving.catch(() => {})
    await world.until(
      () =>
        waitsFor.includes(
          `node ${peerId} (${peerId}) cannot be reached, but is needed to take over replicas`,
        ),
      () => `it says that it waits for ${peerId}, not ${waitsFor.join()}`,
    )
    t.match(await leaver.execute(counter, 'a', add(1)), { type: 'accepted' }, 'commands go on')
    await leaver.cancelLeave()
    await t.rejects(leaving, { code: 'INVALID_ARGUMENT', message: /is no longer leaving/ })
    await startMember(world, peerId)
    await settle(world)
    t.same([...leaver.parts.state().wanted], wanted)
    t.equal(stateOf(world, leaver.peerId), 'active')
  }),
)

t.test('the last node with replicas cannot leave, and a query node leaves at once', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 1, { partitions: 2 })
    const only = required(membersOf(world)[0])
    const query = await startMember(world, 'query-1', { role: 'query' })
    await settle(world)
    await t.rejects(only.leave(), {
      code: 'INVALID_ARGUMENT',
      message: /node-1 is the last one that holds replicas/,
    })
    t.equal(only.parts.state().nodes.get('node-1')?.state, 'active')
    const reports: LeaveProgress[] = []
    t.equal(await leave(world, query, { onProgress: progress => reports.push(progress) }), 'left')
    t.ok(
      reports.every(({ total }) => total === 0),
      'there was nothing to move',
    )
    t.match(await only.execute(counter, 'a', add(1)), { type: 'accepted' })
  }),
)

t.test('a leaving node reports how many copies remain', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 3, { partitions: 1 })
    const reports: LeaveProgress[] = []
    await required(membersOf(world)[0]).leave({ onProgress: progress => reports.push(progress) })
    t.match(reports[0], { copiesLeft: 1, copiesWanted: 3 })
  }),
)

t.test('one of two nodes leaves, and the other has all events', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 2, { partitions })
    const [first, second] = membersOf(world)
    const ids = ['a', 'b', 'c', 'd', 'e', 'f']
    for (const id of ids) await required(first).execute(counter, id, add(1))
    await leave(world, required(first))
    await settle(world)
    for (const id of ids) t.match(await required(second).loadAggregate(counter, id), { state: { total: 1 } })
    t.match(await required(second).execute(counter, 'a', add(1)), { replicas: 1 })
  }),
)
