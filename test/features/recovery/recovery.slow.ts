// Recovery after a loss of quorum. The longest surviving log continues, partitions with a quorum are left alone,
// and nodes that return or join share one history again.
import t from 'tap'
import type { ClusterSettings } from '../../../src/cluster/cluster-state.ts'
import { foldController } from '../../../src/cluster/controller/fold-controller.ts'
import {
  clusterSettingsRow,
  logRecoveryAudit,
  readClusterSettings,
  readHistory,
} from '../../../src/cluster/node-settings.ts'
import { silentLog } from '../../../src/core/log.ts'
import { peerIdOf } from '../../../src/core/partitions/replica-id.ts'
import { recover } from '../../../src/features/recovery/recover.ts'
import { planRecovery, type Survivor } from '../../../src/features/recovery/recovery-plan.ts'
import { createMemoryStore } from '../../../src/store/memory/memory-store.ts'
import type { LocalStore } from '../../../src/store/store.ts'
import { counter } from '../../support/counter.ts'
import {
  exitOf,
  idIn,
  leaderOf,
  type Member,
  membersOf,
  required,
  settle,
  startMember,
  startUntilExit,
} from '../../support/steering.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'

const partitions = 4
const ids = Array.from({ length: 12 }, (_, n) => `acc-${n}`)

/** Starts a cluster and returns the stores of its nodes. */
async function start(
  world: World,
  names: readonly string[],
  options = { partitions },
): Promise<Map<string, LocalStore>> {
  for (const name of names) await startMember(world, name, options)
  await settle(world)
  return new Map(membersOf(world).map(({ peerId, store }) => [peerId, store]))
}

function killAll(world: World): void {
  for (const { peerId } of world.nodes()) world.kill(peerId)
}

const startAll = (world: World, names: readonly string[]): Promise<Member[]> =>
  Promise.all(names.map(name => startMember(world, name)))

const settingsOf = (store: LocalStore): ClusterSettings => required(readClusterSettings(store))

const survivor = (stores: ReadonlyMap<string, LocalStore>, peerId: string): Survivor => {
  const store = stores.get(peerId)
  if (store === undefined) throw new Error(`no ${peerId}`)
  return { path: peerId, peerId, store }
}

/** Whether every replica has durably stored the whole log of its leader. */
function isReplicated(world: World): boolean {
  return Array.from({ length: partitions + 1 }, (_, partition) => partition).every(partition => {
    const statuses = membersOf(world).flatMap(({ parts }) => parts.engine.status(partition) ?? [])
    const leader = statuses.find(({ role, canServe }) => role === 'leader' && canServe)
    if (leader === undefined) return false
    const { voters, learners } = leader.configuration
    const members = statuses.filter(({ id }) => voters.includes(id) || learners.includes(id))
    return (
      members.length === voters.length + learners.length &&
      leader.commitIndex === leader.lastIndex &&
      members.every(({ durableIndex, term }) => durableIndex === leader.lastIndex && term === leader.term)
    )
  })
}

const addToAll = (node: Member, by: number) =>
  Promise.all(ids.map(id => node.execute(counter, id, { type: 'Add', data: { by } }, { timeoutMs: 30_000 })))

t.test('two survivors of five keep their events, copy them to new nodes, and exclude the lost nodes', t =>
  onVirtualTime(t, async world => {
    const stores = await start(world, ['a', 'b', 'c', 'd', 'e'])
    const [first] = membersOf(world)
    if (first === undefined) throw new Error('no node is running')
    await addToAll(first, 2)
    await first.parts.controller.submit({ type: 'begin-cuts', list: 'old' }, { timeoutMs: 30_000 })
    await world.until(() => isReplicated(world), 'every replica has everything')
    killAll(world)

    const survivors = [survivor(stores, 'a'), survivor(stores, 'b')]
    const plan = planRecovery(survivors)
    t.same(plan.lost.map(({ peerId }) => peerId).sort(), ['c', 'd', 'e'])
    t.match(plan.groups[0], { partition: 0, action: 'recover', voters: 5, votersLeft: 2 })
    for (const group of plan.groups) {
      const isMajority = group.votersLeft * 2 > group.voters
      if (group.action === 'keep')
        t.ok(isMajority, `${group.partition}: ${group.votersLeft} of ${group.voters}`)
      else t.ok(!isMajority || group.isFormer)
      t.ok(group.lastIndex >= group.commitIndex)
    }
    const lostAll = plan.groups
      .filter(({ action, isFormer }) => action === 'begin-anew' || isFormer)
      .map(({ partition }) => partition)
    await recover(plan, survivors, { timeMs: 0, caller: 'ann' })
    const said: string[] = []
    const log = { ...silentLog, warn: (_: object, text: string) => void said.push(text) }
    for (let start = 0; start < 2; start += 1) await logRecoveryAudit(survivor(stores, 'a').store, log)
    t.match(said, [/^audit: ann recovered this cluster .* at 1970/], 'the node logs the recovery once')
    t.equal(said.length, 1)
    t.match(
      readHistory(survivors[0]?.store ?? createMemoryStore(), first.clusterId),
      new RegExp(`^${first.clusterId}, recovered 1970`),
    )
    t.ok(
      planRecovery(survivors).groups.every(({ action }) => action === 'keep'),
      'a second time there is nothing to do',
    )

    const a = required((await startAll(world, ['a', 'b']))[0])
    await startMember(world, 'f')
    await settle(world)
    t.equal(
      a.parts.state().settings?.cuts,
      '0',
      'the global order starts again, because old barriers may refer to lost entries',
    )
    await addToAll(a, 1)
    for (const id of ids) {
      const { state, sequence } = await a.loadAggregate(counter, id)
      const { partition } = await positionOf(a, id)
      const before = lostAll.includes(partition) ? 0 : 2
      t.same({ id, state, sequence }, { id, state: { total: before + 1 }, sequence: before === 0 ? 1 : 2 })
    }
    t.same(
      [...a.parts.state().nodes.values()]
        .filter(({ state }) => state === 'removed')
        .map(({ peerId }) => peerId),
      ['c', 'd', 'e'],
    )
  }),
)

t.test('one survivor of three copies everything to two nodes that join at the same time', t =>
  onVirtualTime(t, async world => {
    const stores = await start(world, ['a', 'b', 'c'])
    const [first] = membersOf(world)
    if (first === undefined) throw new Error('no node is running')
    await addToAll(first, 2)
    await world.until(() => isReplicated(world), 'every replica has everything')
    killAll(world)
    const survivors = [survivor(stores, 'a')]
    await recover(planRecovery(survivors), survivors, { timeMs: 0 })

    const tuning = { limits: { copyLimits: { groupsMax: 1, entriesMax: 0 } } }
    const a = await startMember(world, 'a', {}, tuning)
    const newcomers = ['d', 'e'].map(name => startMember(world, name, {}, tuning))
    await Promise.all([...newcomers, addToAll(a, 1)])
    await settle(world)
    await world.until(() => isReplicated(world), 'every replica has everything')
    const { voters } = a.parts.engine.status(1)?.configuration ?? { voters: [] }
    t.same(voters.map(peerIdOf).sort(), ['a', 'd', 'e'])
    for (const id of ids) t.match(await a.loadAggregate(counter, id), { state: { total: 3 }, sequence: 2 })
  }),
)

async function positionOf(node: Member, id: string): Promise<{ partition: number }> {
  const outcome = await node.execute(counter, id, { type: 'Look', data: {} })
  if (outcome.type !== 'accepted') throw new Error(outcome.message)
  return outcome.position
}

t.test('lost nodes are removed even if only data partitions lost their quorum', t =>
  onVirtualTime(t, async world => {
    const stores = await start(world, ['a', 'b', 'c', 'd', 'e'])
    const [first] = membersOf(world)
    if (first === undefined) throw new Error('no node is running')
    await addToAll(first, 2)
    await world.until(() => isReplicated(world), 'every replica has everything')
    const lost =
      leaderOf(world, 1)?.parts.engine.status(1)?.configuration.voters.slice(0, 2).map(peerIdOf) ?? []
    killAll(world)

    const left = [...stores.keys()].filter(name => !lost.includes(name))
    const survivors = left.map(name => survivor(stores, name))
    const plan = planRecovery(survivors)
    t.match(plan.groups[1], { partition: 1, action: 'recover', votersLeft: 1 })
    t.match(plan.groups[0], { partition: 0, voters: 5, votersLeft: 3 })
    t.same(plan.lost.map(({ peerId }) => peerId).sort(), [...lost].sort())
    await recover(plan, survivors, { timeMs: 0 })
    t.ok(
      planRecovery(survivors).groups.every(({ action }) => action === 'keep'),
      'a second time there is nothing to do',
    )
    await startAll(world, left)
    await settle(world)

    const [a] = membersOf(world)
    if (a === undefined) throw new Error('no node is running')
    await addToAll(a, 1)
    for (const name of lost) t.match(await startUntilExit(world, name), { code: 'MEMBER_REMOVED' }, name)
    await addToAll(a, 1)
    for (const id of ids)
      t.match(await a.loadAggregate(counter, id), { state: { total: 4 }, sequence: 3 }, id)
    for (const { peerId, parts } of membersOf(world)) t.equal(parts.failure(), undefined, peerId)
  }),
)

t.test('a lost majority that kept running does no harm when it meets the survivors', t =>
  onVirtualTime(t, async world => {
    const stores = await start(world, ['a', 'b', 'c', 'd', 'e'])
    const [first] = membersOf(world)
    if (first === undefined) throw new Error('no node is running')
    await addToAll(first, 2)
    await world.until(() => isReplicated(world), 'every replica has everything')
    const lost =
      leaderOf(world, 1)?.parts.engine.status(1)?.configuration.voters.slice(0, 2).map(peerIdOf) ?? []
    killAll(world)
    const left = [...stores.keys()].filter(name => !lost.includes(name))
    const survivors = left.map(name => survivor(stores, name))
    await recover(planRecovery(survivors), survivors, { timeMs: 0 })

    const others = await startAll(world, lost)
    await world.until(() => leaderOf(world, 1) !== undefined, 'two of three lead partition 1')
    const id = idIn(1, 4)
    t.match(await leaderOf(world, 1)?.execute(counter, id, { type: 'Add', data: { by: 100 } }), {
      type: 'accepted',
    })

    const exits = others.map(node => exitOf(world, node))
    const back = await startAll(world, left)
    for (const exit of exits) t.match(await exit, { code: 'MEMBER_REMOVED' })
    await settle(world)
    const [a] = back
    if (a === undefined) throw new Error('no node is running')
    await addToAll(a, 1)
    for (const one of ids) t.match(await a.loadAggregate(counter, one), { state: { total: 3 } }, one)
    t.match(
      await a.loadAggregate(counter, id),
      { state: { total: 0 } },
      'what the lost nodes acknowledged since is discarded',
    )
    for (const { peerId, parts } of back) t.equal(parts.failure(), undefined, peerId)
  }),
)

t.test('the survivor with the longer log continues', t =>
  onVirtualTime(t, async world => {
    const stores = await start(world, ['a', 'b', 'c', 'd', 'e'], { partitions: 2 })
    const node = membersOf(world)[0]
    if (node === undefined) throw new Error('no node is running')
    await addToAll(node, 1)
    killAll(world)
    const survivors = [...stores.keys()].slice(0, 2).map(name => survivor(stores, name))
    for (const { partition, action, holder, lastIndex, shorter } of planRecovery(survivors).groups) {
      if (action !== 'recover') continue
      const ends = survivors.map(({ peerId, store }) => ({
        peerId,
        end: store.recover().find(group => group.partition === partition)?.lastIndex ?? 0,
      }))
      t.equal(lastIndex, Math.max(...ends.map(({ end }) => end)), `${partition}: the longest`)
      t.equal(ends.find(({ peerId }) => peerId === holder)?.end, lastIndex)
      t.ok(shorter.every(({ peerId }) => peerId !== holder))
    }
  }),
)

t.test('a partition with a term but no entries starts again after that term', t =>
  onVirtualTime(t, async world => {
    const stores = await start(world, ['a'])
    killAll(world)
    // This disk belongs to a new node that learned the term of partition 1, but has not received its entries.
    const newcomer = survivor(stores, 'a')
    const full = newcomer.store
    const store = createMemoryStore()
    for (const { partition, hardState, lastIndex } of full.recover()) {
      const isHeld = partition !== 1
      const entries = isHeld ? full.log(partition).entries(1, lastIndex, 1024 * 1024) : []
      const heard = { term: 5, vote: 'b/s' as const, commit: 0 }
      await store.write({
        partitions: [{ partition, hardState: isHeld ? hardState : heard, truncateFrom: null, entries }],
        snapshots: [],
        settings: clusterSettingsRow(settingsOf(full)),
      })
    }
    const survivors = [{ path: 'z', peerId: 'z', store }]
    const plan = planRecovery(survivors)
    t.match(plan.groups[1], { action: 'begin-anew', nextTerm: 6 })
    await recover(plan, survivors, { timeMs: 0 })
    t.match(
      store.recover().find(({ partition }) => partition === 1),
      { lastIndex: 2, hardState: { term: 6, vote: null, commit: 2 } },
    )
  }),
)

t.test('the global order starts again when a partition is lost, even if no node is', t =>
  onVirtualTime(t, async world => {
    const stores = await start(world, ['a'])
    const [first] = membersOf(world)
    await first?.parts.controller.submit({ type: 'begin-cuts', list: 'old' }, { timeoutMs: 30_000 })
    killAll(world)
    const full = survivor(stores, 'a').store
    const store = createMemoryStore({ storageId: full.storageId })
    await store.write({
      partitions: full.recover().flatMap(({ partition, hardState, lastIndex }) => {
        const entries = full.log(partition).entries(1, lastIndex, 1024 * 1024)
        return partition === 3 ? [] : [{ partition, hardState, truncateFrom: null, entries }]
      }),
      snapshots: [],
      settings: clusterSettingsRow(settingsOf(full)),
    })
    const survivors = [{ path: 'a', peerId: 'a', store }]
    const plan = planRecovery(survivors)
    t.match(plan, { lost: [], groups: { 3: { action: 'begin-anew' } } })
    await recover(plan, survivors, { timeMs: 7 })
    const { lastIndex = 0 } = store.recover().find(({ partition }) => partition === 0) ?? {}
    t.equal(
      foldController(store.log(0), lastIndex).state.settings?.cuts,
      '7',
      'old barriers refer to entries that partition 3 no longer has',
    )
  }),
)

t.test('invalid sets of survivors are refused with the reason', t =>
  onVirtualTime(t, async world => {
    const stores = await start(world, ['a', 'b', 'c'])
    killAll(world)
    const [a, b] = [survivor(stores, 'a'), survivor(stores, 'b')]
    t.ok(
      planRecovery([a, b]).groups.every(({ action, holder }) => action === 'keep' && holder === null),
      'two of three are a majority: nothing to do',
    )
    t.throws(() => planRecovery([a, a]), { code: 'INVALID_ARGUMENT', message: /listed twice/ })
    const strange = createMemoryStore()
    t.throws(() => planRecovery([{ path: 'x', peerId: 'x', store: strange }]), { code: 'INVALID_ARGUMENT' })
    await strange.write({
      partitions: [],
      snapshots: [],
      settings: clusterSettingsRow({ ...settingsOf(a.store), clusterId: 'other' }),
    })
    t.throws(() => planRecovery([a, { path: 'x', peerId: 'x', store: strange }]), {
      code: 'CLUSTER_MISMATCH',
      message: `a belongs to cluster ${settingsOf(a.store).clusterId}, x to other`,
    })
    t.throws(() => planRecovery([{ path: 'x', peerId: 'x', store: strange }]), { code: 'STORE_CORRUPT' })
  }),
)
