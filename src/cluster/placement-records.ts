// Announces the partitions that this node leads in the DHT, and validates the records of other nodes.

import type { Clock } from '../core/clock.ts'
import { limits } from '../core/limits.ts'
import type { Log } from '../core/log.ts'
import { peerIdOf } from '../core/replica-id.ts'
import type { Mesh, RecordRules } from '../mesh/mesh.ts'
import { type Announcer, createAnnouncer } from '../registry/announcer.ts'
import { type PlacementRecord, placementRecordRules } from '../registry/placement-record.ts'
import type { PartitionEngine } from '../replication/partition-engine.ts'
import type { ClusterLookup } from './cluster-lookup.ts'
import type { ClusterState } from './cluster-state.ts'

export interface PlacementRecords {
  readonly announcer: Announcer
  /** The validation rules for records that other nodes ask this node to store. */
  readonly rules: RecordRules
}

export function createPlacementRecords(init: {
  readonly mesh: Mesh
  readonly clock: Clock
  readonly log: Log
  readonly scope: string
  readonly engine: Pick<PartitionEngine, 'status'>
  readonly lookup: Pick<ClusterLookup, 'isMember'>
  readonly clusterId: () => string
  readonly state: () => ClusterState
  readonly dataPartitions: () => readonly number[]
}): PlacementRecords {
  const { mesh, clock, log, scope, clusterId, state } = init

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
    }
  }

  return {
    announcer: createAnnouncer({
      mesh,
      clock,
      log,
      scope,
      partitions: init.dataPartitions,
      holders: () => mesh.connectedPeers().filter(init.lookup.isMember),
      recordOf,
    }),
    rules: placementRecordRules({
      scope,
      mesh,
      partitionsMax: limits.partitionsMax,
      // A joining node does not know its cluster or the members yet.
      mayLead: ({ leader, clusterId: theirs }) =>
        clusterId() === '' ||
        state().nodes.size === 0 ||
        (theirs === clusterId() && init.lookup.isMember(leader)),
    }),
  }
}
