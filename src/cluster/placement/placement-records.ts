// Announces the partitions that this node leads in the DHT, and learns other leaders from the records that it stores.
// It never searches the DHT, because a replica's redirect arrives sooner.

import type { Clock } from '../../core/clock.ts'
import { limits } from '../../core/limits.ts'
import type { Log } from '../../core/log.ts'
import { peerIdOf } from '../../core/partitions/replica-id.ts'
import type { Mesh, RecordRules } from '../../mesh/mesh.ts'
import { type Announcer, createAnnouncer } from '../../registry/announcer.ts'
import type { LeaderTable } from '../../registry/leader-table.ts'
import { type PlacementRecord, placementRecordRules } from '../../registry/placement-record.ts'
import type { PartitionEngine } from '../../replication/partition-engine.ts'
import type { ClusterLookup } from '../cluster-lookup.ts'
import type { ClusterState } from '../cluster-state.ts'

export interface PlacementRecords {
  readonly announcer: Announcer
  /** The validation rules for records that other nodes ask this node to store. */
  readonly rules: RecordRules
  /** Call this when the controller's state has changed. */
  stateChanged(): void
}

export function createPlacementRecords(init: {
  readonly mesh: Mesh
  readonly clock: Clock
  readonly log: Log
  readonly scope: string
  readonly engine: Pick<PartitionEngine, 'status'>
  readonly table: Pick<LeaderTable, 'learnRecord'>
  readonly lookup: Pick<ClusterLookup, 'isMember'>
  readonly clusterId: () => string
  readonly state: () => ClusterState
  readonly dataPartitions: () => readonly number[]
}): PlacementRecords {
  const { mesh, clock, log, scope, clusterId, state } = init

  const groupedTypes = (): readonly string[] =>
    Object.entries(state().settings?.groupedTypes ?? {}).flatMap(([type, isGrouped]) =>
      isGrouped ? [type] : [],
    )
  const groupNames = (): Readonly<Record<string, string>> => state().settings?.groupNames ?? {}
  const describeGroups = (): string => JSON.stringify([groupedTypes(), groupNames()])
  let announcedGroups = JSON.stringify([[], {}])

  const isOfMember = (record: PlacementRecord): boolean =>
    record.clusterId === clusterId() && init.lookup.isMember(record.leader)

  function recordOf(partition: number): PlacementRecord | undefined {
    const status = init.engine.status(partition)
    if (status === undefined || status.role !== 'leader' || !status.canServe) return undefined
    const { voters, learners } = status.configuration
    return {
      clusterId: clusterId(),
      partition,
      term: status.term,
      leader: mesh.peerId,
      addresses: mesh.addresses(),
      replicas: [...voters, ...learners].map(peerIdOf),
      issuedAtMs: clock.wallTime(),
      partitions: init.dataPartitions().length,
      groupedTypes: groupedTypes(),
      groupNames: groupNames(),
    }
  }

  const announcer = createAnnouncer({
    mesh,
    clock,
    log,
    scope,
    partitions: init.dataPartitions,
    holders: () => mesh.connectedPeers().filter(init.lookup.isMember),
    recordOf,
  })

  return {
    announcer,
    stateChanged() {
      announcer.holdersChanged()
      const groups = describeGroups()
      if (groups !== announcedGroups) announcer.announceAll()
      announcedGroups = groups
    },
    rules: placementRecordRules({
      scope,
      mesh,
      partitionsMax: limits.partitionsMax,
      // A joining node does not know its cluster or the members yet.
      mayLead: record => clusterId() === '' || state().nodes.size === 0 || isOfMember(record),
      onRecord(record) {
        const { partition, leader, term } = record
        // This node's own record outlives its replica.
        const isTrusted = (): boolean => leader !== mesh.peerId && isOfMember(record)
        init.table.learnRecord(partition, { leader, term, isTrusted })
      },
    }),
  }
}
