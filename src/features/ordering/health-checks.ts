// Checks that effects follow their causes in the global order.

import {
  type ClusterSources,
  type Finding,
  type HealthCheck,
  healthCheckIntervalMs,
} from '../../api/status/health-check.ts'
import { unavailableWaitMs } from '../../core/history/causal-order.ts'
import { cutsPartition } from '../../core/history/event-order.ts'
import { formatIds } from '../../core/text/format.ts'

/** Describes a period in which effects may precede their causes in the global order. */
export interface Unordered {
  /** The wall time of the first event that was processed without a cut. */
  readonly sinceMs: number
  /** The partitions whose events no cut covers. */
  readonly partitions: readonly number[]
  /** Why cuts have stopped, if that is known. */
  readonly why: string | undefined
}

export interface OrderingHealthSources extends Pick<ClusterSources, 'self'> {
  /** Set while this node reacts to events that no cut covers in time, or writes cuts without them. */
  readonly unordered: Unordered | null
}

function checkCausalOrder({ self, unordered }: OrderingHealthSources): Finding[] {
  if (unordered === null) return []
  const { sinceMs, partitions, why } = unordered
  const since = new Date(sinceMs).toISOString()
  const events = `events of partition ${formatIds(partitions)}`
  return [
    {
      id: `${self} causes`,
      what: `since ${since}, the global order has not reached the ${events}: their effects may appear before them in queries with \`order: 'cluster'\``,
      because: why ?? `the leader of partition ${cutsPartition} has not seen these events`,
      todo: `fix the partition and network problems that glyn-node status reports. Ordering resumes once the leader of partition ${cutsPartition} is reachable and sees these events`,
      sinceMs,
    },
  ]
}

export const causesCheck: HealthCheck<OrderingHealthSources> = {
  name: 'causes',
  holds: "With `order: 'cluster'`, an effect is ordered after its cause",
  kind: 'reaction',
  severity: 'warning',
  reportedWithinMs: unavailableWaitMs + healthCheckIntervalMs,
  find: checkCausalOrder,
}
