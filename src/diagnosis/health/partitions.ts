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
  const [node, them, theyAre] = names.length === 1 ? ['node', 'it', 'it is'] : ['nodes', 'them', 'they are']
  const waiting = stopped.every(({ id }) => id === controllerPartition)
    ? 'the data partitions still accept commands, but no node can join, leave or be removed'
    : 'commands are blocked'
  const replaced =
    sources.noContact === null
      ? ''
      : '. If the other members were replaced while this node was down, restart it with --bootstrap <address of a member>'
  const todo =
    sources.database === null
      ? `restart ${them}. If ${theyAre} permanently lost, see docs/runbooks/quorum-loss.md and glyn-node recover --help${replaced}`
      : 'start a full node, which reads the history from the database, or check the network between the nodes'
  return [
    {
      id: 'majority',
      what: `${node} ${names.join(', ')} cannot be reached, and without ${them} there is no quorum for ${formatPartitions(stopped, { all: partitions, inWords: 'any partition' })}`,
      because: waiting,
      todo,
    },
  ]
}

function leaderAdvice({ database }: StatusSources): string {
  if (database === null)
    return 'an election takes a second or two; if this persists, check the logs of the replicas'
  return database.problem === null
    ? 'a takeover takes a few seconds; if this persists, check the logs of the nodes'
    : 'fix the problem of the database; the partitions then get leaders automatically'
}

/** A planned transfer through a database leaves its partition without a leader for a few statements. */
const transferMsMax = 2000

function checkPartitionLeaders(sources: StatusSources): Finding[] {
  const partitions = partitionConditions(sources)
  const electing = partitions.filter(({ condition }) => condition === 'electing')
  if (electing.length === 0) return []
  return [
    {
      id: 'leader',
      what: `no leader is known for ${formatPartitions(electing, { all: partitions, inWords: 'any partition' })}`,
      todo: leaderAdvice(sources),
      ...(sources.database?.problem === null && { gracePeriodMs: transferMsMax }),
    },
  ]
}

function checkPendingMoves(sources: StatusSources): Finding[] {
  // Every full node caches every partition of a database, so nothing has to be copied.
  if (sources.database !== null) return []
  const moving = new Set(movesOf(sources).map(({ partition }) => partition))
  if (moving.size === 0) return []
  return [
    {
      id: 'moves',
      what: `replicas of partition ${formatIds([...moving])} are moving to their assigned nodes`,
      todo: 'no action is needed',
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
    todo: 'it catches up automatically; glyn-node explain shows its progress',
  }))
}

/** The default replication factor. */
const replicasDefault = 3

/**
 * Reports fewer copies of each event than `replicas` requires. A new cluster of one or two nodes gets only a note. It
 * is a problem if the cluster once had more nodes, or if an operator chose the replication factor.
 */
function checkReplicaCount({ state, store, database }: StatusSources): Finding[] {
  const wanted = state.settings?.replicas ?? 0
  const holding = placeableNodes(state)
  const count = holding.length
  // A shared store or a database does its own replication, and a new node does not know its cluster yet.
  if (store.type === 'shared' || database !== null || count === 0 || count >= wanted) return []
  const id = 'copies'
  const hadMore = [...state.nodes.values()].some(({ role, state }) => role === 'full' && state !== 'active')
  const nodes = wanted - count === 1 ? 'another node' : `${wanted - count} more nodes`
  if (!hadMore && wanted === replicasDefault) {
    const where = count === 1 ? 'on this machine only' : 'on two machines, and the cluster needs both'
    return [
      {
        id,
        what: `events are stored ${where}; with ${nodes}, the cluster tolerates the loss of any one node`,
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
      what: `each partition should have ${wanted} replicas, but only ${count === 1 ? '1 node' : `${count} nodes`} can hold one: the cluster tolerates the loss of ${survives === 0 ? 'no node' : survives === 1 ? '1 node' : `${survives} nodes`}`,
      todo: `start ${nodes}. If the smaller cluster is intended, run glyn-node settings replicas=${oddAtMost(count)}`,
    },
  ]
}

const stepDescriptions: Readonly<Record<StalledMove['step'], string>> = {
  'add-learner': 'should get a replica',
  promote: 'should become a voter',
  demote: 'should become a learner',
  remove: 'should give up its replica',
  transfer: 'should become the leader',
}
const waitDescriptions: Readonly<Record<StalledMove['waitsFor'], readonly [why: string, todo: string]>> = {
  contact: ['it cannot be reached', 'start it, or check the network'],
  copy: ['it is not catching up', 'check its log, its disk and its CPU load'],
  majority: ['too few of the other voters can be reached', 'start them, or check the network'],
  room: ['other replicas have to catch up first', 'check the logs, disks and CPU load of the new nodes'],
  keys: [
    'it lacks the encryption keys of some subjects',
    'start the members that are down, which may have the keys',
  ],
  commit: ['the previous step is not committed', 'check the logs of the replicas'],
  takeover: ['it does not take over', 'check its log, its disk and its CPU load'],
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
        what: `the move of partition ${formatIds(moves.map(({ partition }) => partition))} has been stalled for ${formatDuration(standsMs)}: node ${name} ${stepDescriptions[step]}, but ${why}`,
        todo,
      },
    ]
  })
}

export const commandsCheck: HealthCheck<StatusSources> = {
  name: 'commands',
  holds: 'Each partition has a quorum and a leader, and accepts commands',
  promisedIn: ['README.md', 'cli.md', 'http.md', 'quorum-loss.md'],
  kind: 'partition',
  severity: 'critical',
  reportedWithinMs: disconnectDetectionMs + healthCheckIntervalMs,
  scope: 'partition',
  find: sources => [...checkPartitionQuorums(sources), ...checkPartitionLeaders(sources)],
}

export const copiesCheck: HealthCheck<StatusSources> = {
  name: 'copies',
  holds: 'The cluster has enough nodes for the `replicas` setting',
  promisedIn: ['G1', 'production.md', 'node-and-disk-faults.md'],
  kind: 'replica',
  severity: 'warning',
  reportedWithinMs: healthCheckIntervalMs,
  find: checkReplicaCount,
}

export const placementCheck: HealthCheck<StatusSources> = {
  name: 'placement',
  holds: 'Replicas and leaderships move to their assigned nodes',
  promisedIn: ['production.md'],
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
  promisedIn: ['G1', 'production.md'],
  kind: 'replica',
  severity: 'warning',
  reportedWithinMs: healthCheckIntervalMs,
  scope: 'partition',
  find: checkReplicaLag,
}
