// Builds the plain-data view of the cluster that the change log polls.

import { controllerPartition } from '../../core/partitions/partition-of.ts'
import type { Placement } from '../../core/partitions/placement.ts'
import { peerIdOf } from '../../core/partitions/replica-id.ts'
import type { Mesh } from '../../mesh/mesh.ts'
import type { LeaderTable } from '../../registry/leader-table.ts'
import type { PartitionEngine } from '../../replication/partition-engine.ts'
import type { ClusterLookup } from '../cluster-lookup.ts'
import type { ClusterState } from '../cluster-state.ts'
import type { ClusterView } from './change-log.ts'
import { summarizeMissing } from './missing-replicas.ts'

export function createClusterView(parts: {
  readonly mesh: Pick<Mesh, 'peerId' | 'isConnected'>
  readonly engine: Pick<PartitionEngine, 'leaderOf' | 'status' | 'group' | 'advice'>
  readonly table: Pick<LeaderTable, 'leaderOf'>
  readonly state: () => ClusterState
  readonly dataPartitions: () => readonly number[]
  readonly lookup: Pick<ClusterLookup, 'missingOf' | 'revision'>
  readonly shutdownReasonOf: (peerId: string) => string | null
}): () => ClusterView {
  const { mesh, engine, table, lookup } = parts
  let cached = { revision: -1, ...emptyView }

  function scanPartitions(state: ClusterState): PartitionView {
    const leaderless = new Map<number, string>()
    const led = new Set<number>()
    const moving = new Set<number>()
    for (const partition of [controllerPartition, ...parts.dataPartitions()]) {
      const missing = lookup.missingOf(partition)
      if (table.leaderOf(partition).leader === null || missing?.hasMajority === false)
        leaderless.set(partition, missing === null ? '' : summarizeMissing(missing, engine.advice))
      if (engine.leaderOf(partition)?.leader !== mesh.peerId) continue
      const status = engine.status(partition)
      if (status === undefined || !status.canServe) continue
      led.add(partition)
      const wanted = state.wanted.get(partition)
      if (wanted !== undefined && !hasSame(wanted, status.configuration)) moving.add(partition)
    }
    return { leaderless, led, moving }
  }

  /** No follower lags in a quiescent group. */
  function behindIn(led: ReadonlySet<number>, state: ClusterState): ReadonlyMap<number, readonly string[]> {
    const behind = new Map<number, readonly string[]>()
    for (const partition of led) {
      if (engine.group(partition)?.isQuiescent !== false) continue
      const slow = engine.status(partition)?.progress.filter(({ active, caughtUp }) => active && !caughtUp)
      if (slow === undefined || slow.length === 0) continue
      behind.set(
        partition,
        slow.map(({ id }) => state.nodes.get(peerIdOf(id))?.name ?? peerIdOf(id).slice(-6)),
      )
    }
    return behind
  }

  return () => {
    const state = parts.state()
    const revision = lookup.revision()
    if (revision !== cached.revision) cached = { revision, ...scanPartitions(state) }
    const others = [...state.nodes.values()].filter(({ peerId }) => peerId !== mesh.peerId)
    const members = new Map(
      others.map(({ peerId, name, role, state: memberState }) => [
        peerId,
        {
          name,
          role,
          state: memberState,
          isConnected: mesh.isConnected(peerId),
          shutdownReason: parts.shutdownReasonOf(peerId),
        },
      ]),
    )
    const { leaderless, led, moving } = cached
    const behind = behindIn(led, state)
    return { isListed: state.nodes.has(mesh.peerId), members, leaderless, led, moving, behind }
  }
}

/** The part of the view that changes only with the cluster's revision. */
type PartitionView = Pick<ClusterView, 'leaderless' | 'led' | 'moving'>
const emptyView: PartitionView = { leaderless: new Map(), led: new Set(), moving: new Set() }

const hasSame = (a: Placement, b: Placement): boolean =>
  sorted(a.voters) === sorted(b.voters) && sorted(a.learners) === sorted(b.learners)

const sorted = (ids: readonly string[]): string => ids.toSorted().join()
