// A restored or recovered cluster calls no outside service until an operator resumes it. The pause is one fact in the
// controller's log, so it also covers the readers that are deployed later, and the nodes that join.

import { checkPositive } from '../../api/input/check-arguments.ts'
import type { NodeApi } from '../../api/node-api.ts'
import {
  type ClusterSources,
  clusterCheckIntervalMs,
  type HealthCheck,
} from '../../api/status/health-check.ts'
import { callTimeoutMs } from '../../api/timeouts.ts'
import { areCallsPaused, type ClusterState } from '../../cluster/cluster-state.ts'
import type { CatchUp } from '../../cluster/controller/catch-up.ts'
import type { ControllerLog } from '../../cluster/controller/controller-log.ts'
import { GlynError } from '../../core/errors.ts'

export interface RestorePauseNeeds {
  readonly state: () => ClusterState
  readonly catchUp: CatchUp
  readonly controller: Pick<ControllerLog, 'submit'>
}

export function createResume({ state, catchUp, controller }: RestorePauseNeeds): NodeApi['resume'] {
  return async ({ timeoutMs = callTimeoutMs } = {}) => {
    await catchUp({ timeoutMs: checkPositive('timeoutMs', timeoutMs) })
    const wasPaused = areCallsPaused(state().settings)
    if (wasPaused) await controller.submit({ type: 'pause-calls', isPaused: false }, { timeoutMs })
    return { wasPaused }
  }
}

/** Throws INVALID_ARGUMENT while the pause lasts, because resuming one handler would have no effect. */
export async function refuseWhilePaused(
  { state, catchUp }: RestorePauseNeeds,
  options: { readonly timeoutMs: number },
): Promise<void> {
  if (!areCallsPaused(state().settings)) return
  // Another member may just have resumed the cluster.
  await catchUp(options)
  if (areCallsPaused(state().settings))
    throw new GlynError(
      'INVALID_ARGUMENT',
      'all handlers and activities are paused, because the cluster was restored or recovered. Run glyn-node resume first',
    )
}

export const resumedCheck: HealthCheck<Pick<ClusterSources, 'state'>> = {
  name: 'resumed',
  holds: 'A restored or recovered cluster is resumed',
  kind: 'reaction',
  severity: 'warning',
  reportedWithinMs: clusterCheckIntervalMs,
  scope: 'cluster',
  find: ({ state }) =>
    areCallsPaused(state.settings)
      ? [
          {
            id: 'paused',
            what: 'handlers, activities, consumers, function queries and timers are paused, because the cluster was restored or recovered',
            todo: 'if the old nodes are stopped and this is no rehearsal, run glyn-node resume, which also releases overdue timers',
          },
        ]
      : [],
}
