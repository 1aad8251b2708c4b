// Reports that an operator has stopped the cluster's writes.
import {
  type ClusterSources,
  clusterCheckIntervalMs,
  type HealthCheck,
} from '../../api/status/health-check.ts'

export const writesCheck: HealthCheck<Pick<ClusterSources, 'state'>> = {
  name: 'writes',
  holds: 'Writes are not stopped',
  kind: 'partition',
  severity: 'warning',
  reportedWithinMs: clusterCheckIntervalMs,
  scope: 'cluster',
  find({ state: { writes } }) {
    if (writes.stop === null) return []
    const sinceMs = Date.parse(writes.stop.since)
    const [what, todo] = writes.stop.isComplete
      ? [
          'writes are stopped: commands are refused, and handlers, workflows, timers and consumers wait',
          'run glyn-node resume-writes, unless a regrouped cluster has replaced this one',
        ]
      : [
          'stop-writes has not finished: handlers, workflows, timers and consumers wait, and commands may be refused',
          'if it is no longer running, repeat glyn-node stop-writes, or run glyn-node resume-writes',
        ]
    return [{ id: 'stopped', what, todo, sinceMs }]
  },
}
