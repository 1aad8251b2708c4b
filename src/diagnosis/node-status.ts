// What `status` says: gathered from the parts, in plain data.

import type { MemberStatus, NodeStatus, PartitionStatus, PlacementStatus } from '../api/node-api.ts'
import { replaceAfterMsDefault } from '../cluster/cluster-state.ts'
import { levelOf } from '../core/level.ts'
import { controllerPartition } from '../core/partition-of.ts'
import { peerIdOf } from '../core/replica-id.ts'
import { majorityOf } from '../raft/quorum.ts'
import type { MissingReplicas } from '../runtime/parts/missing-replicas.ts'
import type { StatusSources } from './status-sources.ts'
import { oldEventsOf } from './watchers/full-copy.ts'

/** Several watchers ask for the same, of up to thousands of partitions: it is found out once for each look. */
function once<Found>(find: (sources: StatusSources) => Found): (sources: StatusSources) => Found {
  const known = new WeakMap<StatusSources, { readonly found: Found }>()
  return sources => {
    const { found } = known.get(sources) ?? { found: find(sources) }
    known.set(sources, { found })
    return found
  }
}

export const memberStatuses = once((sources: StatusSources): readonly MemberStatus[] => {
  const led = new Map<string | null, number>()
  for (let partition = 1; partition <= (sources.state.settings?.partitions ?? 0); partition += 1) {
    const { leader } = sources.table.leaderOf(partition)
    led.set(leader, (led.get(leader) ?? 0) + 1)
  }
  return [...sources.state.nodes.values()].map(node => {
    const { peerId, name, state, role, addresses, zone = null, isMissing = false } = node
    const { isConnected, sinceMs } = sources.contacts.of(peerId)
    const unreachableSince = isConnected ? null : new Date(sinceMs).toISOString()
    const lastWords = isConnected ? null : sources.lastWordsOf(peerId)
    const seen = { reachable: isConnected, unreachableSince, lastWords }
    // The log may say more than is true: the first release, when a node goes back to it, does not correct it.
    const level = sources.heardLevel(peerId) ?? levelOf(node)
    const clockOffsetMs = sources.clockOffsetOf(peerId)
    const leads = led.get(peerId) ?? 0
    const noContactWith = sources.lostLinks.flatMap(link =>
      link.includes(peerId) ? link.filter(other => other !== peerId) : [],
    )
    const is = { peerId, name, state, role, addresses, ...seen, noContactWith }
    return { ...is, zone, isMissing, oldEvents: oldEventsOf(node, sources), level, clockOffsetMs, leads }
  })
})

export const partitionStatuses = once((sources: StatusSources): readonly PartitionStatus[] => {
  const count = sources.state.settings?.partitions ?? 0
  return Array.from({ length: count + 1 }, (_, id) => partitionStatus(sources, id))
})

function partitionStatus(sources: StatusSources, id: number): PartitionStatus {
  const { leader, term } = sources.table.leaderOf(id)
  // The last leader that is known of may be one of those that are gone.
  const mayBeLed = sources.missingOf(id)?.hasMajority !== false
  const here = sources.statusOf(id)
  const wanted = sources.state.wanted.get(id)
  const isMember =
    here !== undefined && [...here.configuration.voters, ...here.configuration.learners].includes(here.id)
  /** The group only elects; the events are in the store. */
  const isElsewhere = sources.store.type === 'shared' && id !== controllerPartition
  const members = isMember ? here.configuration : (wanted ?? { voters: [], learners: [] })
  return {
    id,
    leader: mayBeLed ? leader : null,
    term,
    voters: members.voters.map(peerIdOf),
    learners: members.learners.map(peerIdOf),
    commitIndex: isMember && !isElsewhere ? here.commitIndex : (sources.heads.get(id) ?? 0),
  }
}

/**
 * `stopped`: no majority of its voters can be reached from here. `electing`: it has one, and no known leader. `thin`: it is led, and a
 * voter is missing.
 */
export interface PartitionCondition {
  readonly id: number
  readonly condition: 'fine' | 'thin' | 'electing' | 'stopped'
  readonly missing: MissingReplicas['missing']
}

export const partitionConditions = once((sources: StatusSources): readonly PartitionCondition[] => {
  const count = sources.state.settings?.partitions ?? 0
  const ids = sources.only === undefined ? Array.from({ length: count + 1 }, (_, id) => id) : [sources.only]
  return ids.map(id => {
    const found = sources.missingOf(id)
    const missing = found?.missing ?? []
    // The last leader that is known of may be one of those that are gone.
    if (found?.hasMajority === false) return { id, condition: 'stopped', missing }
    if (sources.table.leaderOf(id).leader === null) return { id, condition: 'electing', missing }
    return { id, condition: missing.length > 0 ? 'thin' : 'fine', missing }
  })
})

/** What has to happen until every data partition has the replicas that the controller wants. */
export const movesOf = once((sources: StatusSources): PlacementStatus['moves'] => {
  return partitionStatuses(sources).flatMap(({ id, voters, learners }) => {
    if (sources.only !== undefined && id !== sources.only) return []
    const wanted = sources.state.wanted.get(id)
    if (wanted === undefined) return []
    const wantedVoters = wanted.voters.map(peerIdOf)
    const wantedLearners = wanted.learners.map(peerIdOf)
    const all = new Set([...wantedVoters, ...wantedLearners, ...voters, ...learners])
    return [...all].flatMap(peerId => {
      const is = seatOf(peerId, voters, learners)
      const shall = seatOf(peerId, wantedVoters, wantedLearners)
      return is === shall
        ? []
        : [
            {
              partition: id,
              peerId,
              name: sources.state.nodes.get(peerId)?.name ?? peerId,
              from: is,
              to: shall,
            },
          ]
    })
  })
})

function seatOf(
  peerId: string,
  voters: readonly string[],
  learners: readonly string[],
): 'voter' | 'learner' | 'none' {
  if (voters.includes(peerId)) return 'voter'
  return learners.includes(peerId) ? 'learner' : 'none'
}

/** As its writer says it, where that one was heard; else as this node sees it. What rests there only is that of this node. */
function archiveOf({ running, self }: StatusSources): NodeStatus['archive'] {
  const known = running.flatMap(({ archive }) => archive ?? [])
  const own = running.find(({ peerId }) => peerId === self)?.archive
  const writer = known.find(({ isWriter }) => isWriter) ?? own
  if (writer === undefined || writer === null) return null
  const { left: _, ...archive } = writer
  return own?.left === undefined ? archive : { ...archive, left: own.left }
}

/** What is said of the promises: see `cluster-problems.ts`. */
export type ProblemsTold = Pick<
  NodeStatus,
  'problems' | 'problemKinds' | 'problemDetails' | 'notes' | 'promises'
>

export function nodeStatus(
  sources: StatusSources,
  node: NodeStatus['node'],
  told: ProblemsTold,
  isBrief: boolean,
): NodeStatus {
  const settings = sources.state.settings
  const { problem: _, ...store } = sources.store
  const members = memberStatuses(sources)
  const partitions = partitionStatuses(sources)
  const conditions = partitionConditions(sources)
  const count = (...wanted: readonly PartitionCondition['condition'][]): number =>
    conditions.filter(({ condition }) => wanted.includes(condition)).length
  return {
    node,
    store: { ...store, isSlow: sources.slowDisk !== null },
    disk: sources.disk,
    cluster: {
      id: settings?.clusterId ?? '',
      topic: settings?.topic ?? '',
      scope: settings?.scope ?? '',
      partitions: settings?.partitions ?? 0,
      replicas: settings?.replicas ?? 0,
      replaceAfterMs: settings?.replaceAfterMs ?? replaceAfterMsDefault,
      zones: zonesOf(members, partitions),
      level: sources.state.level,
      levelRisesInMs: sources.levelLeftMs ?? null,
      lastBackup: sources.state.backups[0]?.takenAt ?? null,
    },
    archive: archiveOf(sources),
    members,
    partitionCounts: {
      withoutLeader: count('electing', 'stopped'),
      withoutReplica: count('thin'),
      moving: new Set(movesOf(sources).map(({ partition }) => partition)).size,
    },
    partitions: isBrief ? [] : partitions,
    queries: isBrief ? sources.queries.map(query => ({ ...query, positions: {} })) : sources.queries,
    reactions: sources.reactions,
    consumers: sources.consumers,
    quarantined: sources.quarantined,
    commands: sources.commands,
    leaderships: sources.leaderships,
    ...told,
  }
}

/** None unless there are several: that everything fails with the only one is no news. */
export function zonesOf(
  members: readonly Pick<MemberStatus, 'peerId' | 'state' | 'zone'>[],
  partitions: readonly Pick<PartitionStatus, 'id' | 'voters'>[],
): NodeStatus['cluster']['zones'] {
  const present = members.filter(({ state }) => state !== 'removed')
  const names = [...new Set(present.flatMap(({ zone }) => zone ?? []))].sort()
  if (names.length < 2) return []
  return names.map(name => {
    const inside = new Set(present.filter(({ zone }) => zone === name).map(({ peerId }) => peerId))
    const isStopped = ({ voters }: Pick<PartitionStatus, 'voters'>): boolean =>
      voters.filter(peerId => !inside.has(peerId)).length < majorityOf(voters.length)
    return { name, stops: partitions.filter(isStopped).map(({ id }) => id) }
  })
}
