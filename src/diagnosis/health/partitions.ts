// Health checks for partitions: each accepts commands and has its replicas on the planned nodes.

import { entriesBehindMax } from '../../api/readers/reader-health.ts'
import { type Finding, type HealthCheck, healthCheckIntervalMs } from '../../api/status/health-check.ts'
import type { StalledMove } from '../../cluster/moves/move-watch.ts'
import { controllerPartition } from '../../core/partitions/partition-of.ts'
import { peerIdOf } from '../../core/partitions/replica-id.ts'
import { formatDuration, formatIds } from '../../core/text/format.ts'
import { partitionConditions } from '../node-status.ts'
import type { StatusSources } from '../status-sources.ts'
import { findDialError, isCutOff, isLeaf } from './dial-errors.ts'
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
  const [node, them] = names.length === 1 ? ['node', 'it'] : ['nodes', 'them']
  const waiting = stopped.every(({ id }) => id === controllerPartition)
    ? 'the data partitions still accept commands, but no node can join, leave or be removed'
    : 'commands are blocked'
  const role = isLeaf(sources) ? 'leaf' : 'full'
  const cutOff = isCutOff(sources) ? role : undefined
  const dialError = findDialError(sources, [...missing.keys()], cutOff === undefined ? 'advised' : 'any')
  const unreachable = `${node} ${names.join(', ')} cannot be reached`
  return [
    {
      id: 'majority',
      what:
        cutOff === 'leaf'
          ? `this node is cut off from the cluster, because ${unreachable}`
          : `${unreachable}, and without ${them} there is no ${sources.advice.quorum} for ${formatPartitions(stopped, { all: partitions, inWords: 'any partition' })}`,
      because: `${cutOff === 'leaf' ? 'commands are blocked here' : waiting}${dialError === undefined ? '' : `; ${dialError}`}`,
      todo: sources.advice.lostQuorum({
        nodes: names.length,
        cutOff,
        isIsolated: sources.noContact !== null,
      }),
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
      ...sources.engineHealth.leaderless(),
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
  kind: 'partition',
  severity: 'critical',
  reportedWithinMs: disconnectDetectionMs + healthCheckIntervalMs,
  scope: 'partition',
  find: sources => [...checkPartitionQuorums(sources), ...checkPartitionLeaders(sources)],
}

export const copiesCheck: HealthCheck<StatusSources> = {
  name: 'copies',
  holds: 'The cluster has enough nodes for the `replicas` setting',
  kind: 'replica',
  severity: 'warning',
  reportedWithinMs: healthCheckIntervalMs,
  find: sources => sources.engineHealth.checks.copies?.(sources) ?? [],
}

export const placementCheck: HealthCheck<StatusSources> = {
  name: 'placement',
  holds: 'Replicas and leaderships move to their assigned nodes',
  kind: 'replica',
  severity: 'warning',
  // A move may take hours. This limit applies to the time without progress.
  reportedWithinMs: 60_000 + healthCheckIntervalMs,
  scope: 'partition',
  find: sources => [
    ...checkStalledMoves(sources),
    ...(sources.engineHealth.checks.placement?.(sources) ?? []),
  ],
}

export const replicasCheck: HealthCheck<StatusSources> = {
  name: 'replicas',
  holds: 'Each replica keeps up with its leader',
  kind: 'replica',
  severity: 'warning',
  reportedWithinMs: healthCheckIntervalMs,
  scope: 'partition',
  find: checkReplicaLag,
}
