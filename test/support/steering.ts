// Steers a cluster on virtual time: starts its nodes, waits for placement, finds leaders, isolates nodes and compares logs.
import type { GlynNode } from '../../src/api/glyn-node.ts'
import type { ClusterState } from '../../src/cluster/cluster-state.ts'
import { controllerPlacement, placementChanges } from '../../src/cluster/placement/wanted-placement.ts'
import { controllerPartition, partitionOf } from '../../src/core/partitions/partition-of.ts'
import type { Placement } from '../../src/core/partitions/placement.ts'
import type { NodeParts } from '../../src/node/node-parts.ts'
import type { NodeTuning } from '../../src/node/node-tuning.ts'
import type { NodeOptions } from '../../src/options/node-options.ts'
import type { Entry } from '../../src/raft/entry.ts'
import type { LocalStore } from '../../src/store/store.ts'
import type { ReplacePorts } from '../../src/testing/cluster/virtual-world.ts'
import { counter } from './counter.ts'
import type { World } from './virtual-cluster.ts'

/** The object that `world.start` returned, with the node's inner parts and its disk. */
export interface Member extends GlynNode {
  readonly parts: NodeParts
  readonly store: LocalStore
}

const asMember = (world: World, node: GlynNode): Member =>
  Object.assign(node, { parts: world.partsOf(node.peerId), store: world.diskOf(node.peerId).store })

/** The running nodes, in the order in which they started. */
export const membersOf = (world: World): Member[] => world.nodes().map(node => asMember(world, node))

/** Starts or restarts a node. It runs the `counter` aggregate unless the options name others. */
export async function startMember(
  world: World,
  name: string,
  options: Partial<NodeOptions> = {},
  tuning?: NodeTuning,
  replacePorts?: ReplacePorts,
): Promise<Member> {
  let node: GlynNode | undefined
  const onExit = (exit: Exit): void => {
    const listener = node === undefined ? undefined : exitListeners.get(node)
    if (listener !== undefined) listener(exit)
    // An error that a timer throws fails the test.
    else if (exit !== 'left')
      world.clock.soon(() => {
        throw exit
      })
  }
  const defaults = { aggregates: [counter], onFatal: onExit, onLeft: () => onExit('left') }
  node = await world.start(name, { ...defaults, ...options }, tuning, replacePorts)
  return asMember(world, node)
}

/** Why a node ended its own process. */
type Exit = Error | 'left'

const exitListeners = new WeakMap<GlynNode, (exit: Exit) => void>()

/** Waits until a node from `startMember` exits. Call it beforehand, because an unexpected fatal error fails the test. */
export async function exitOf(world: World, node: GlynNode): Promise<Exit> {
  const exits: Exit[] = []
  exitListeners.set(node, exit => exits.push(exit))
  await world.until(() => exits.length > 0, `${node.peerId} exits`, { everyMs: 50 })
  // Pending calls, such as `leave`, settle only while the node's clock still runs.
  await world.advance(500)
  if (exits.length > 1) throw new Error(`${node.peerId} exited more than once: ${exits.join('; ')}`)
  world.kill(node.peerId)
  return required(exits[0])
}

/** Starts a node that must exit, either during its start or soon afterwards. Returns the error. */
export async function startUntilExit(world: World, name: string, tuning?: NodeTuning): Promise<unknown> {
  const errors: unknown[] = []
  const onFatal = (error: unknown): void => void errors.push(error)
  startMember(world, name, { onFatal }, tuning).catch(onFatal)
  await world.until(() => errors.length > 0, `${name} exits`, { everyMs: 50 })
  world.kill(name)
  return errors[0]
}

/** Makes a node announce these addresses instead of its own. */
export const announcing =
  (addresses: readonly string[]): ReplacePorts =>
  ports => ({
    startMesh: async request => ({ ...(await ports.startMesh(request)), addresses: () => addresses }),
  })

/** Starts `node-1`, `node-2`, … and waits until placement has settled. */
export async function startCluster(
  world: World,
  count: number,
  options: Partial<NodeOptions> = {},
  tuning?: NodeTuning,
): Promise<Member[]> {
  for (let number = 1; number <= count; number += 1)
    await startMember(world, `node-${number}`, options, tuning)
  await settle(world)
  return membersOf(world)
}

/** Tuning for a release that understands and needs this level, and raises it without a downgrade period. */
export const atLevel = (level: number): NodeTuning => ({
  release: { understood: level, needed: level, wayBackMs: 0 },
})

/** Makes the node write entries without stamps until it stops, as the releases before 0.10.0 did. */
export function withoutStamps(node: Member): Member {
  node.parts.pubsub.closing.stamper.next = () => undefined
  return node
}

/** Waits until all replicas and leaders are where placement wants them. Every member of the cluster must be running. */
export async function settle(world: World, nodes?: readonly Member[]): Promise<void> {
  const pending = (): string | null => pendingMove(nodes ?? membersOf(world))
  await world.until(
    () => pending() === null,
    () => `placement has settled; ${pending()}`,
    { withinMs: 300_000, everyMs: 100 },
  )
}

/** Describes one thing that has yet to change, or returns null. Removed nodes are ignored. */
function pendingMove(nodes: readonly Member[]): string | null {
  const members = nodes.filter(node =>
    nodes.some(other => other.parts.state().nodes.get(node.peerId)?.state !== 'removed'),
  )
  for (const node of members) {
    const problem = planProblem(node, members)
    if (problem !== null) return `${node.peerId} ${problem}`
  }
  const [first] = members
  if (first === undefined) return 'there is no node'
  for (const partition of [controllerPartition, ...first.parts.dataPartitions()]) {
    const problem = replicaProblem(members, partition, wantedOf(first.parts.state(), partition))
    if (problem !== null) return `partition ${partition}: ${problem}`
  }
  return null
}

function planProblem(node: Member, members: readonly Member[]): string | null {
  const state = node.parts.state()
  if (state.settings === undefined) return 'does not know the settings'
  for (const { peerId, store, parts } of members) {
    const known = state.nodes.get(peerId)
    const own = parts.state().nodes.get(peerId)
    if (known === undefined) return `does not know ${peerId}`
    if (known.storageId !== store.storageId) return `knows ${peerId} with another disk`
    if (known.state !== own?.state || known.role !== own.role) return `has an outdated record of ${peerId}`
  }
  for (const known of state.nodes.values()) {
    if (known.state !== 'removed' && !members.some(member => member.peerId === known.peerId))
      return `still lists ${known.peerId}, which is not running`
  }
  const unplanned = Object.keys(placementChanges(state))
  return unplanned.length === 0 ? null : `has no plan yet for the partitions ${unplanned.join(', ')}`
}

function replicaProblem(members: readonly Member[], partition: number, wanted: Placement): string | null {
  for (const { parts } of members) {
    const { id } = parts.engine
    if (![...wanted.voters, ...wanted.learners].includes(id)) continue
    const status = parts.engine.status(partition)
    if (status === undefined) return `${id} has no replica`
    if (!isSame(status.configuration, wanted)) return `${id} has another configuration`
    if (status.leader !== wanted.voters[0]) return `${id} follows ${status.leader}, not ${wanted.voters[0]}`
    if (status.leader === id && !status.canServe) return `${id} does not serve yet`
    if (partition !== controllerPartition && !parts.isLocal(partition))
      return `${id} does not read from its replica yet`
  }
  return null
}

const wantedOf = (state: ClusterState, partition: number): Placement =>
  (partition === controllerPartition ? controllerPlacement(state) : state.wanted.get(partition)) ?? {
    voters: [],
    learners: [],
  }

const isSame = (a: Placement, b: Placement): boolean =>
  sorted(a.voters) === sorted(b.voters) && sorted(a.learners) === sorted(b.learners)

const sorted = (ids: readonly string[]): string => [...ids].sort().join()

/** The serving leader with the highest term. */
export function leaderOf(world: World, partition: number): Member | undefined {
  let best: Member | undefined
  let bestTerm = 0
  for (const node of membersOf(world)) {
    const status = node.parts.engine.status(partition)
    if (status?.role !== 'leader' || !status.canServe || status.term <= bestTerm) continue
    best = node
    bestTerm = status.term
  }
  return best
}

/** Waits until a node other than `old` leads the partition, and returns that node. */
export async function nextLeader(world: World, partition: number, old: GlynNode): Promise<Member> {
  await world.until(
    () => (leaderOf(world, partition) ?? old) !== old,
    `partition ${partition} has a leader other than ${old.peerId}`,
    { everyMs: 20 },
  )
  return required(leaderOf(world, partition))
}

/** Forces an election by isolating the leader, and then heals the network. Placement later moves the leadership back. */
export async function moveLeader(world: World, partition: number): Promise<Member> {
  const old = required(leaderOf(world, partition))
  isolate(world, old)
  const next = await nextLeader(world, partition, old)
  healAll(world)
  return next
}

/** Silently drops all traffic between this node and the other running nodes. */
export function isolate(world: World, node: GlynNode): void {
  for (const { peerId } of world.nodes()) {
    if (peerId === node.peerId) continue
    world.network.mute(node.peerId, peerId)
    world.network.mute(peerId, node.peerId)
  }
}

/** Restores all links between the running nodes. */
export function healAll(world: World): void {
  const nodes = world.nodes()
  for (const a of nodes) for (const b of nodes) if (a !== b) world.network.heal(a.peerId, b.peerId)
}

/** The entries that this node has committed in the partition. */
export function entriesOf(node: Member, partition: number): readonly Entry[] {
  const commitIndex = node.parts.engine.status(partition)?.commitIndex ?? 0
  return commitIndex === 0 ? [] : node.store.log(partition).entries(1, commitIndex, Number.MAX_SAFE_INTEGER)
}

/** Whether all running replicas have committed the same entries, judged by their hashes. */
export function logsAgree(world: World, partition: number): boolean {
  const logs = membersOf(world)
    .filter(node => node.parts.isLocal(partition))
    .map(node => Buffer.concat(entriesOf(node, partition).map(({ hash }) => hash)))
  const [first] = logs
  return first !== undefined && logs.every(log => log.equals(first))
}

/** The id of a counter in this partition. With `after`, the next such id. */
export function idIn(partition: number, partitions: number, options: { after?: string } = {}): string {
  for (let number = 1 + Number(options.after?.replace('counter-', '') ?? 0); ; number += 1) {
    const id = `counter-${number}`
    if (partitionOf({ type: 'counter', id }, partitions) === partition) return id
  }
}

/** The command that adds to a counter. */
export const add = (by: number): { readonly type: string; readonly data: { readonly by: number } } => ({
  type: 'Add',
  data: { by },
})

export function required<T>(value: T | undefined): T {
  if (value === undefined) throw new Error('a required value is undefined')
  return value
}
