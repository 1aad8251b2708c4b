// Checks that a healed cluster converges without intervention, and that all replicas and read models are equal
// afterwards.
import { isDeepStrictEqual } from 'node:util'
import type { ClusterState } from '../../../cluster/cluster-state.ts'
import { controllerPlacement, placementChanges } from '../../../cluster/placement/wanted-placement.ts'
import type { AnyAggregate } from '../../../core/aggregate/aggregate.ts'
import { aggregateName } from '../../../core/aggregate/aggregate-name.ts'
import type { GroupStatus } from '../../../core/partitions/group-status.ts'
import { controllerPartition } from '../../../core/partitions/partition-of.ts'
import type { Placement } from '../../../core/partitions/placement.ts'
import { peerIdOf } from '../../../core/partitions/replica-id.ts'
import type { AnyQuery } from '../../../readers/query/define-query.ts'
import type { TraceSubject } from '../trace.ts'
import { decryptRow, decryptSnapshot } from '../world/simulated-keys.ts'
import type { SimulatedNode } from '../world/simulated-node.ts'
import { type CommitOracle, sameBytes } from './commit-oracle.ts'
import { findMisplacedQuery } from './copy-watch.ts'
import { dueTo, type FeedReader, handledBy, parkedBy } from './event-watch.ts'
import type { ReactionWatch } from './reaction-watch.ts'
import { findSequenceDifference, hasCausalOrder } from './sequence-watch.ts'

export interface ConvergenceInit {
  readonly oracle: CommitOracle
  readonly partitions: number
  /** The members of the cluster. */
  readonly nodes: readonly SimulatedNode[]
  /** The peer ids of the nodes that are permanently gone. */
  readonly gone: readonly string[]
  readonly readers: readonly FeedReader[]
  readonly queries: readonly AnyQuery[]
  readonly aggregates: ReadonlyMap<string, AnyAggregate>
  readonly reactions: ReactionWatch
  /** Whether the nodes stop counting the late entries that they have verified. */
  readonly heals: boolean
}

type Nodes = Pick<ConvergenceInit, 'nodes' | 'gone' | 'partitions'>

/** Describes the first difference from the wanted placement, or returns null. Clients may still be active. */
export function findMisplacement(
  init: Nodes,
): { readonly text: string; readonly about: TraceSubject } | null {
  const { nodes, partitions } = init
  for (const { peerId, state, failure } of nodes) {
    if (state !== 'ready')
      return { text: `${peerId} is ${state}${failure === undefined ? '' : `: ${failure}`}`, about: {} }
  }
  const [first] = nodes
  if (first?.parts === undefined) return { text: 'there is no node', about: {} }
  const state = first.parts.state()
  for (const [peerId, node] of state.nodes) {
    if (node.state !== 'removed' && node.isMissing === true)
      return { text: `${peerId} is still marked as missing`, about: {} }
    if (node.state === 'draining') return { text: `${peerId} is still leaving`, about: {} }
  }
  for (const peerId of init.gone) {
    const node = state.nodes.get(peerId)
    if (node !== undefined && node.state !== 'removed')
      return { text: `${peerId}, which is gone, is not removed yet`, about: {} }
  }
  const [unplanned] = Object.keys(placementChanges(state))
  if (unplanned !== undefined)
    return {
      text: `partition ${unplanned} has no new placement yet`,
      about: { partition: Number(unplanned) },
    }
  for (let partition = controllerPartition; partition <= partitions; partition += 1) {
    const found = inspectReplicas(nodes, state, partition)
    if (typeof found === 'string') return { text: found, about: { partition } }
  }
  return null
}

/** Describes the first thing that has not converged, or returns null. */
export function findPending(
  init: ConvergenceInit,
): { readonly text: string; readonly about: TraceSubject } | null {
  const { oracle, nodes, partitions } = init
  const misplaced = findMisplacement(init)
  if (misplaced !== null) return misplaced
  const [first] = nodes
  for (let partition = controllerPartition; partition <= partitions; partition += 1) {
    const text = first?.parts === undefined ? null : findPartitionLag(init, first.parts.state(), partition)
    if (text !== null) return { text, about: { partition } }
  }
  for (const reader of init.readers) {
    const lag = reader.lag(partitions)
    if (lag > 0) return { text: `a reader of the feed misses ${lag} events`, about: {} }
  }
  for (const { peerId, running } of nodes) {
    for (const { name, lag, state: queryState, lastError } of running?.queries.status() ?? []) {
      if (lag > 0 || queryState !== 'running') {
        const why = lastError === null ? '' : ` (${lastError.message})`
        return { text: `query ${name} on ${peerId} is ${queryState}, ${lag} entries behind${why}`, about: {} }
      }
      for (let partition = 1; partition <= partitions; partition += 1) {
        const behind =
          oracle.log(partition).length -
          (running?.queries.status().find(one => one.name === name)?.positions[partition] ?? 0)
        if (behind > 0 && oracle.log(partition).length > 0) {
          return { text: `query ${name} on ${peerId} is ${behind} entries behind`, about: { partition } }
        }
      }
    }
  }
  const undone = findMisplacedQuery(nodes, init.queries) ?? init.reactions.missing()
  return undone === null ? null : { text: undone, about: {} }
}

/**
 * Returns the leader and the status of each replica if the partition is placed as wanted. Otherwise returns the
 * problem.
 */
function inspectReplicas(
  nodes: readonly SimulatedNode[],
  state: ClusterState,
  partition: number,
): { readonly leader: GroupStatus; readonly statuses: ReadonlyMap<string, GroupStatus> } | string {
  const wanted = wantedOf(state, partition)
  if (wanted === undefined) return 'it has no assigned replicas'
  const statuses = new Map<string, GroupStatus>()
  for (const { peerId, parts } of nodes) {
    const status = parts?.engine.status(partition)
    if (status !== undefined) statuses.set(peerId, status)
  }
  const leader = [...statuses.values()].find(status => status.role === 'leader' && status.canServe)
  if (leader === undefined) return `it has no leader: ${[...statuses.values()].map(describe).join('; ')}`
  const { voters, learners } = leader.configuration
  if (!sameMembers(voters, wanted.voters) || !sameMembers(learners, wanted.learners)) {
    return `it is held by ${names(voters)} with learners ${names(learners)}; wanted are ${names(wanted.voters)} with ${names(wanted.learners)}`
  }
  return { leader, statuses }
}

function findPartitionLag(
  { oracle, nodes }: ConvergenceInit,
  state: ClusterState,
  partition: number,
): string | null {
  const found = inspectReplicas(nodes, state, partition)
  if (typeof found === 'string') return found
  const { leader, statuses } = found
  const { voters, learners } = leader.configuration
  const committed = oracle.log(partition).length
  for (const id of [...voters, ...learners]) {
    const status = statuses.get(peerIdOf(id))
    if (status === undefined || status.commitIndex !== committed) {
      return `${peerIdOf(id)} is at ${status?.commitIndex ?? 'nothing'} of ${committed}`
    }
    // A write that started while the disk was slow may still be in progress.
    if (status.durableIndex < committed)
      return `${peerIdOf(id)} has written ${status.durableIndex} of ${committed}`
  }
  for (const { peerId, parts } of nodes) {
    const believed = parts?.table.leaderOf(partition).leader ?? null
    if (believed !== peerIdOf(leader.id)) {
      return `${peerId} believes that ${believed ?? 'nobody'} leads, but it is ${peerIdOf(leader.id)}`
    }
  }
  return leader.lastIndex === committed ? null : `entry ${leader.lastIndex} is not committed`
}

function describe(status: GroupStatus): string {
  const { id, role, term, commitIndex, lastIndex, configuration, transferTarget } = status
  const { voters, learners } = configuration
  const who = `voters ${names(voters)}${learners.length === 0 ? '' : `, learners ${names(learners)}`}`
  const transfer = transferTarget === null ? '' : `, hands over to ${peerIdOf(transferTarget)}`
  return `${peerIdOf(id)} is ${role} in term ${term} at ${commitIndex} of ${lastIndex} (${who}${transfer})`
}

const wantedOf = (state: ClusterState, partition: number): Placement | undefined => {
  if (partition === controllerPartition) return controllerPlacement(state)
  return state.wanted.get(partition)
}

const sameMembers = (a: readonly string[], b: readonly string[]): boolean =>
  [...a].sort().join() === [...b].sort().join()
const names = (ids: readonly string[]): string => ids.map(peerIdOf).join(', ') || 'nobody'

/** Describes the first replica or read model of a converged cluster that differs from the oracle, or returns null. */
export function findDifference(
  init: ConvergenceInit,
): { readonly text: string; readonly about: TraceSubject } | null {
  const { oracle, nodes, partitions, queries } = init
  for (const node of nodes) {
    for (let partition = controllerPartition; partition <= partitions; partition += 1) {
      const text = findLogDifference(oracle, node, partition)
      if (text !== null) return { text, about: { partition } }
    }
    const snapshot = findStoreDifference(init, node)
    if (snapshot !== null) return snapshot
    for (const query of queries) {
      const database = node.database(query.name)
      if (database === undefined && query.copies !== undefined) continue
      if (database === undefined)
        return { text: `query ${query.name} on ${node.peerId} has no database`, about: {} }
      const handled = handledBy(database)
      const parked = parkedBy(database)
      for (let partition = 1; partition <= partitions; partition += 1) {
        const all = dueTo(query, oracle, oracle.current(partition))
        const due = all.length
        const counted = handled.get(partition) ?? 0
        const parkedCount = parked.get(partition) ?? 0
        const lacking = due - counted - parkedCount
        // A query counts removed events only when it receives a later event.
        if (lacking === 0 || (lacking > 0 && lacking <= all.filter(oracle.mayBeGone).length)) continue
        const text = `query ${query.name} on ${node.peerId} has handled ${counted} and parked ${parkedCount} events of ${due}`
        return { text, about: { partition } }
      }
    }
  }
  const [text] = queries
    .filter(hasCausalOrder)
    .flatMap(query => findSequenceDifference(nodes, query, init.heals) ?? [])
  return text === undefined ? null : { text, about: {} }
}

function findLogDifference(
  oracle: CommitOracle,
  { peerId, disk, parts }: SimulatedNode,
  partition: number,
): string | null {
  const status = parts?.engine.status(partition)
  if (status === undefined) return null
  const { voters, learners } = status.configuration
  if (![...voters, ...learners].includes(status.id)) return null
  const log = oracle.log(partition)
  const last = log.at(-1)
  const hash = disk.durable.log(partition).hash(log.length)
  if (last === undefined || hash === undefined || sameBytes(hash, last.entry.hash)) return null
  return `the log of ${peerId} differs from the others at ${log.length} or before`
}

/** Compares the events and snapshots of every aggregate on this disk with the oracle. */
function findStoreDifference(
  { oracle, aggregates }: ConvergenceInit,
  { peerId, disk, parts }: SimulatedNode,
): { readonly text: string; readonly about: TraceSubject } | null {
  for (const { key, partition, events, states } of oracle.aggregates()) {
    if (parts?.isLocal(partition) !== true) continue
    const about = { partition, aggregate: aggregateName(key) }
    const range = {
      partition,
      fromSequence: 1,
      throughIndex: oracle.log(partition).length,
      limit: Number.MAX_SAFE_INTEGER,
    }
    const rows = disk.durable.readAggregate(key, range).map(decryptRow)
    const gone = (rows[0]?.sequence ?? 1) - 1
    if (
      gone + rows.length !== events.length ||
      !events.slice(0, gone).every(oracle.mayBeGone) ||
      rows.some(
        (row, offset) => row.sequence !== gone + offset + 1 || row.data !== events[gone + offset]?.data,
      )
    ) {
      return {
        text: `${peerId} holds ${rows.length} events of ${aggregateName(key)}, not the ${events.length} that are committed`,
        about,
      }
    }
    const snapshot = disk.durable.latestSnapshot(key)
    if (snapshot === undefined || !aggregates.has(key.type) || oracle.mayBeForgotten(key)) continue
    const expected = JSON.parse(JSON.stringify(states[snapshot.sequence] ?? null)) as unknown
    const state = decryptSnapshot(snapshot)
    if (state === undefined || !isDeepStrictEqual(JSON.parse(state), expected)) {
      const text = `${peerId} holds a snapshot of ${aggregateName(key)} at ${snapshot.sequence} that differs from a replay: ${state}`
      return { text, about }
    }
  }
  return null
}
