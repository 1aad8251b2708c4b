// Checks that the shared store is usable and has not lost acknowledged entries.
import {
  type ClusterSources,
  type Finding,
  type HealthCheck,
  healthCheckIntervalMs,
} from '../../api/status/health-check.ts'
import { formatIds } from '../../core/text/format.ts'
import { describeTruncation, type Truncation } from '../../store/shared-log.ts'

export interface SharedStoreHealthSources extends Pick<ClusterSources, 'nowMs'> {
  /** `problem` says why a shared store is unusable, and is null otherwise. */
  readonly store: { readonly problem: string | null }
  /** Losses of entries in the shared store that this node has detected since it started. */
  readonly truncations: readonly Truncation[]
}

/** A loss is reported for one day. The node's log keeps it for longer. */
const lossReportedMs = 24 * 60 * 60 * 1000

function checkSharedStoreHealth({ store, truncations, nowMs }: SharedStoreHealthSources): Finding[] {
  const problems: Finding[] = store.problem === null ? [] : [{ id: 'away', what: store.problem, todo: null }]
  const [first, ...others] = truncations.filter(({ timeMs }) => nowMs - timeMs < lossReportedMs)
  if (first === undefined) return problems
  const more =
    others.length === 0
      ? ''
      : `, and also entries of partition ${formatIds(others.map(({ partition }) => partition))}`
  return [
    ...problems,
    {
      id: `lost ${first.partition} ${first.lostIndex}`,
      what: `${describeTruncation(first)}${more}, detected at ${new Date(first.timeMs).toISOString()}`,
      todo: 'the database failed over to a lagging standby, or was restored from a backup. The lost commands had been acknowledged, so send them again',
      sinceMs: first.timeMs,
    },
  ]
}

export const sharedStoreCheck: HealthCheck<SharedStoreHealthSources> = {
  name: 'shared-store',
  holds: 'The shared store is reachable, and has lost no acknowledged events',
  kind: 'store',
  severity: 'critical',
  reportedWithinMs: healthCheckIntervalMs,
  find: checkSharedStoreHealth,
}
