// Counts the nodes that lead partitions. Each of them gets an equal share of a rate limit.

import { type ClusterState, members, namedGroupPartition } from '../../cluster/cluster-state.ts'
import type { Clock } from '../../core/clock.ts'
import type { EventFilter } from '../../core/events/event-filter.ts'
import type { LeaderTable } from '../../registry/leader-table.ts'

const cacheMs = 250

/** A partition whose leader is unknown counts as led by one more node, so the share errs on the low side. */
export function createLeadingNodes(init: {
  readonly clock: Pick<Clock, 'now'>
  readonly table: Pick<LeaderTable, 'leaderOf'>
  readonly state: () => ClusterState
  readonly dataPartitions: () => readonly number[]
}): (filter: EventFilter) => number {
  let known = { count: 1, untilMs: Number.NEGATIVE_INFINITY }
  return ({ aggregateTypes }) => {
    if (namedGroupPartition(init.state().settings, aggregateTypes) !== undefined) return 1
    const nowMs = init.clock.now()
    if (nowMs < known.untilMs) return known.count
    const leaders = new Set(init.dataPartitions().map(id => init.table.leaderOf(id).leader ?? id))
    const candidates = members(init.state()).filter(({ role }) => role === 'full').length
    known = { count: Math.max(1, Math.min(leaders.size, candidates)), untilMs: nowMs + cacheMs }
    return known.count
  }
}
