// Health checks for partitions: each accepts commands and has its replicas on the planned nodes.
import { type Finding, type HealthCheck, healthCheckIntervalMs } from '../../api/health-check.ts'
import { entriesBehindMax } from '../../api/reader-health.ts'
import { placeableNodes } from '../../cluster/cluster-state.ts'
import type { StalledMove } from '../../cluster/move-watch.ts'
import { formatDuration, formatIds } from '../../core/format.ts'
import { controllerPartition } from '../../core/partition-of.ts'
import { oddAtMost } from '../../core/placement.ts'
import { peerIdOf } from '../../core/replica-id.ts'
import { movesOf, partitionConditions } from '../node-status.ts'
import type { StatusSources } from '../status-sources.ts'
import { formatAbsence, formatPartitions } from './format.ts'

/** The maximum time to detect a broken connection. */
export const disconnectDetectionMs = 10_000

/** Returns one finding for all partitions without a quorum, with the unreachable nodes, the effect and the fix. */
function checkPartitionQuorums(sources: StatusSources): Finding[] {
  const partitions = partitionConditions(sources)
  const stopped = partitions.filter(({ condition }) => condition === 'stopped')
  if (stopped.length === 0) return []
  const missing = new Map(stopped.flatMap(partition => partition.missing.map(voter => [voter.peerId, voter])))
  const names = [...missing.values()].map(
    ({ name, peerId, since }) => `${name} (${formatAbsence(sources, peerId, since)})`,
  )
  const [node, them, theyCome] =
    names.length === 1 ? ['node', 'it', 'it never comes'] : ['nodes', 'them', 'they never come']
  const waiting = stopped.every(({ id }) => id === controllerPartition)
    ? 'data partitions work on, but no node can join, leave or be removed'
    : 'commands wait'
  const replaced =
    sources.noContact === null
      ? ''
      : '. If the others were replaced while this node was away, start it again with --bootstrap <address of a member>'
  return [
    {
      id: 'majority',
      what: `${node} ${names.join(', ')} cannot be reached, and without ${them} there is no majority for ${formatPartitions(stopped, { all: partitions, inWords: 'any partition' })}`,
      because: waiting,
      todo: `start ${them} again; if ${theyCome} back, see glyn-node recover --help${replaced}`,
    },
  ]
}

function checkPartitionLeaders(sources: StatusSources): Finding[] {
  const partitions = partitionConditions(sources)
  const electing = partitions.filter(({ condition }) => condition === 'electing')
  if (electing.length === 0) return []
  return [
    {
      id: 'leader',
      what: `no leader is known for ${formatPartitions(electing, { all: partitions, inWords: 'any partition' })}`,
      todo: 'an election lasts a second or two; if this stays, look at the logs of its replicas',
    },
  ]
}

function checkPendingMoves(sources: StatusSources): Finding[] {
  const moving = new Set(movesOf(sources).map(({ partition }) => partition))
  if (moving.size === 0) return []
  return [
    {
      id: 'moves',
      what: `replicas of partition ${formatIds([...moving])} are on their way to their wanted places`,
      todo: 'nothing to do',
      tone: 'passing',
    },
  ]
}

/** Checks only the partitions that this node leads, because only a leader knows the progress of its followers. */
function checkReplicaLag(sources: StatusSources): Finding[] {
  const groups = new Map<string, { partitions: number[]; most: number }>()
  for (const { id } of partitionConditions(sources)) {
    const status = sources.statusOf(id)
    if (status === undefined || status.role !== 'leader') continue
    for (const { id: replica, match, active } of status.progress) {
      const entries = status.lastIndex - match
      if (!active || entries <= entriesBehindMax) continue
      const group = groups.get(peerIdOf(replica)) ?? { partitions: [], most: 0 }
      groups.set(peerIdOf(replica), {
        partitions: [...group.partitions, id],
        most: Math.max(group.most, entries),
      })
    }
  }
  return [...groups].map(([peerId, { partitions, most }]) => ({
    id: peerId,
    what: `the replica on ${sources.state.nodes.get(peerId)?.name ?? peerId} of partition ${formatIds(partitions)} is up to ${most} entries behind`,
    todo: 'it catches up by itself; glyn-node explain shows how far it is',
  }))
}

/** The default replication factor. */
const replicasDefault = 3

/**
 * Reports fewer copies of each event than `replicas` requires. A new cluster of one or two nodes gets only a note. It
 * is a problem if the cluster once had more nodes, or if an operator chose the replication factor.
 */
function checkReplicaCount({ state, store }: StatusSources): Finding[] {
  const wanted = state.settings?.replicas ?? 0
  const holding = placeableNodes(state)
  const count = holding.length
  // A shared store does its own replication, and a new node does not know its cluster yet.
  if (store.type === 'shared' || count === 0 || count >= wanted) return []
  const id = 'copies'
  const hadMore = [...state.nodes.values()].some(({ role, state }) => role === 'full' && state !== 'active')
  const nodes = wanted - count === 1 ? 'another node' : `${wanted - count} more nodes`
  if (!hadMore && wanted === replicasDefault) {
    const where = count === 1 ? 'on this machine alone' : 'on two machines, and survive the loss of neither'
    return [
      {
        id,
        what: `events are ${where}; with ${nodes}, they survive the loss of any one`,
        todo: null,
        tone: 'note',
      },
    ]
  }
  // With an even number of replicas, one is a learner.
  const survives = (oddAtMost(count) - 1) / 2
  return [
    {
      id,
      what: `each event is to be on ${wanted} machines, and there ${count === 1 ? 'is 1' : `are ${count}`}: events survive the loss of ${survives === 0 ? 'none' : survives}`,
      todo: `start ${nodes}; or, if this is meant, glyn-node settings replicas=${oddAtMost(count)}`,
    },
  ]
}

const stepDescriptions: Readonly<Record<StalledMove['step'], string>> = {
  'add-learner': 'is to get a copy',
  promote: 'is to get a vote',
  demote: 'is to give up its vote',
  remove: 'is to give up its copy',
  transfer: 'is to lead',
}
const waitDescriptions: Readonly<Record<StalledMove['waitsFor'], readonly [why: string, todo: string]>> = {
  contact: ['it cannot be reached', 'start it, or look at the network'],
  copy: ['does not catch up', 'look at its log, its disk and its processor'],
  majority: ['too few of the others can be reached', 'start them, or look at the network'],
  room: ['others have to catch up first', 'look at the logs, disks and processors of the new nodes'],
  keys: ['does not have the keys of all subjects', 'start the members that are missing: they may have them'],
  commit: ['the step before is not committed', 'look at the logs of its replicas'],
  takeover: ['does not take over', 'look at its log, its disk and its processor'],
}

/**
 * Reports stalled moves, as the partitions' leaders see them. A move that waits for an unreachable node is covered by
 * the finding about that node.
 */
function checkStalledMoves({ stalledMoves, state, contacts, only }: StatusSources): Finding[] {
  const stalled = stalledMoves.filter(
    ({ partition, peerId }) => (only === undefined || partition === only) && contacts.of(peerId).isConnected,
  )
  const groups = Map.groupBy(stalled, ({ peerId, step, waitsFor }) => `${peerId} ${step} ${waitsFor}`)
  return [...groups].flatMap(([id, moves]) => {
    const [first] = moves
    if (first === undefined) return []
    const { peerId, step, waitsFor, standsMs } = first
    const [why, todo] = waitDescriptions[waitsFor]
    const name = state.nodes.get(peerId)?.name ?? peerId
    return [
      {
        id,
        what: `the move of partition ${formatIds(moves.map(({ partition }) => partition))} has stood still for ${formatDuration(standsMs)}: node ${name} ${stepDescriptions[step]}, and ${why}`,
        todo,
      },
    ]
  })
}

export const commandsCheck: HealthCheck<StatusSources> = {
  name: 'commands',
  holds: 'Each partition has a majority and a leader, and takes commands',
  promisedIn: ['README.md', 'cli.md', 'http.md', 'quorum-loss.md'],
  kind: 'partition',
  severity: 'critical',
  reportedWithinMs: disconnectDetectionMs + healthCheckIntervalMs,
  scope: 'partition',
  find: sources => [...checkPartitionQuorums(sources), ...checkPartitionLeaders(sources)],
}

export const copiesCheck: HealthCheck<StatusSources> = {
  name: 'copies',
  holds: 'Each event is on as many machines as `replicas` says',
  promisedIn: ['G1', 'production.md', 'replace-node.md'],
  kind: 'replica',
  severity: 'warning',
  reportedWithinMs: healthCheckIntervalMs,
  find: checkReplicaCount,
}

export const placementCheck: HealthCheck<StatusSources> = {
  name: 'placement',
  holds: 'Replicas and leaderships get to their wanted places',
  promisedIn: ['production.md', 'operations.md'],
  kind: 'replica',
  severity: 'warning',
  // A move may take hours. This limit applies to the time without progress.
  reportedWithinMs: 60_000 + healthCheckIntervalMs,
  scope: 'partition',
  find: sources => [...checkStalledMoves(sources), ...checkPendingMoves(sources)],
}

export const replicasCheck: HealthCheck<StatusSources> = {
  name: 'replicas',
  holds: 'Each replica keeps up with its leader',
  promisedIn: ['G1', 'operations.md'],
  kind: 'replica',
  severity: 'warning',
  reportedWithinMs: healthCheckIntervalMs,
  scope: 'partition',
  find: checkReplicaLag,
}
