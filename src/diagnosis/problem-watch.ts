// Tracks how long each health check has been failing on this node. The checks run periodically, even without a `status`
// call, so that a problem has a start time and can be reported once its grace period is over.

import { healthCheckIntervalMs } from '../api/status/health-check.ts'
import type { Clock } from '../core/clock.ts'
import type { Log } from '../core/log.ts'
import { throttledLog } from '../time/throttled-log.ts'
import { repeat } from '../time/waiting.ts'
import { type Problem, problemsOf, textOf } from './problems.ts'
import type { StatusSources } from './status-sources.ts'

export interface ProblemWatch {
  /** Returns the current problems. `isClusterWide` means that the sources include the data for cluster-wide checks. */
  check(sources: StatusSources, options?: { readonly isClusterWide?: boolean }): readonly TrackedProblem[]
  stop(): void
}

export interface TrackedProblem extends Problem {
  /** Wall-clock time. */
  readonly sinceMs: number
}

interface StartTime {
  /** Monotonic time. */
  readonly atMs: number
  readonly wallMs: number
}

export function createProblemWatch(init: {
  readonly clock: Clock
  readonly log: Log
  /** Returns local data only, without asking other members. */
  readonly sources: () => StatusSources
}): ProblemWatch {
  const { clock, log } = init
  /** Start times, keyed by health check name and finding id. */
  let startTimes: ReadonlyMap<string, StartTime> = new Map()

  const check: ProblemWatch['check'] = (sources, { isClusterWide = false } = {}) => {
    const found = problemsOf(sources).filter(({ promise }) => isClusterWide || promise.scope !== 'cluster')
    const now = { atMs: clock.now(), wallMs: clock.wallTime() }
    const before = startTimes
    const next = new Map<string, StartTime>()
    // Cluster-wide checks did not run, so their start times are kept.
    if (!isClusterWide)
      for (const [key, start] of before) if (key.startsWith(clusterWidePrefix)) next.set(key, start)
    const problems = found.flatMap(problem => {
      const { promise, id, tone } = problem
      const key = `${promise.scope === 'cluster' ? clusterWidePrefix : ''}${promise.name} ${id}`
      const start = before.get(key) ?? now
      next.set(key, start)
      const sinceMs = problem.sinceMs ?? start.wallMs
      const isReported =
        tone !== undefined || now.atMs - start.atMs >= (problem.gracePeriodMs ?? promise.gracePeriodMs ?? 0)
      if (isReported) return [{ ...problem, sinceMs }]
      return promise.gracePeriodAdvice === undefined
        ? []
        : [{ ...asPassing(problem, promise.gracePeriodAdvice), sinceMs }]
    })
    startTimes = next
    return problems
  }

  const stop = repeat(clock, healthCheckIntervalMs, () => {
    try {
      check(init.sources())
    } catch (error) {
      // A failed check, such as a transient disk error, must not crash the node.
      const text = `status: the health checks of this node could not run: ${String(error)}`
      throttledLog(log, clock, text).warn({}, text)
    }
  })
  return { check, stop }
}

const clusterWidePrefix = '*'

function asPassing({ because, ...problem }: Problem, todo: string): Problem {
  const what = because === undefined ? problem.what : `${problem.what}: ${because}`
  const passing = { ...problem, what, todo, tone: 'passing' } as const
  return { ...passing, text: textOf(passing) }
}
