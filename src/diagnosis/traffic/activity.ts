// Command activity of the cluster in the last hour. Each node records its own commands in ten-second steps, and the
// node that serves a request sums the steps of all members.

import type { ClusterActivity } from '../../api/status/activity.ts'
import type { CommandCounts } from '../../api/status/inspection.ts'
import type { Clock } from '../../core/clock.ts'
import { repeat } from '../../time/waiting.ts'
import { type SampleNeeds, shareSamples } from './member-samples.ts'

const stepMs = 10_000
/** One hour of steps. */
const stepsMax = 360

type Counts = Omit<CommandCounts, 'pending'>

/** The commands of one node in one step. Steps without commands are omitted. */
export interface ActivityStep {
  /** The number of steps since the Unix epoch. */
  readonly at: number
  readonly accepted: number
  readonly rejected: number
  readonly failed: number
  readonly errors: Readonly<Record<string, number>>
  /** Histogram buckets of durations above `minMs` and up to `maxMs`. A null `maxMs` means no upper bound. */
  readonly durations: readonly {
    readonly minMs: number
    readonly maxMs: number | null
    readonly count: number
  }[]
}

export function createActivity(
  init: SampleNeeds & {
    readonly clock: Clock
    /** Returns the totals since the node started. */
    readonly counts: () => Counts
    /** Stops the sampling when aborted. */
    readonly closed: AbortSignal
  },
): () => Promise<ClusterActivity> {
  const { clock } = init
  let steps: readonly ActivityStep[] = []
  let before = init.counts()
  const now = (): number => Math.floor(clock.wallTime() / stepMs)

  const stop = repeat(clock, stepMs, () => {
    const counts = init.counts()
    const step = stepBetween(before, counts, now())
    before = counts
    steps = [...steps, ...(step === null ? [] : [step])].filter(({ at }) => at > now() - stepsMax)
  })
  init.closed.addEventListener('abort', stop, { once: true })

  const gather = shareSamples(init, 'node.activity', () => steps)
  return async () => {
    const { samples, silent } = await gather()
    return { ...addSteps(samples, now()), silent }
  }
}

/** Returns null if no command finished during the step. */
function stepBetween(before: Counts, after: Counts, at: number): ActivityStep | null {
  const step = {
    at,
    accepted: after.accepted + after.replayed - before.accepted - before.replayed,
    rejected: after.rejected - before.rejected,
    failed: after.failed - before.failed,
  }
  if (step.accepted + step.rejected + step.failed === 0) return null
  const errors = Object.entries(after.errors)
    .map(([code, count]) => [code, count - (before.errors[code] ?? 0)] as const)
    .filter(([, count]) => count > 0)
  const durations = after.durations.counts
    .map(({ maxMs, count }, index, all) => ({
      minMs: all[index - 1]?.maxMs ?? 0,
      maxMs,
      count: count - (before.durations.counts[index]?.count ?? 0),
    }))
    .filter(({ count }) => count > 0)
  return { ...step, errors: Object.fromEntries(errors), durations }
}

/** Sums the steps of all nodes, in any order. `now` is the current step, which is incomplete and therefore omitted. */
export function addSteps(steps: readonly ActivityStep[], now: number): Omit<ClusterActivity, 'silent'> {
  const first = now - stepsMax + 1
  const known = Map.groupBy(steps, ({ at }) => at)
  const all = Array.from({ length: stepsMax - 1 }, (_, index) => known.get(first + index) ?? [])
  const sum = (name: 'accepted' | 'rejected' | 'failed'): readonly number[] =>
    all.map(each => each.reduce((total, step) => total + step[name], 0))
  const errors: Record<string, number> = {}
  for (const [code, count] of all.flat().flatMap(step => Object.entries(step.errors)))
    errors[code] = (errors[code] ?? 0) + count
  const quantile = (fraction: number): readonly (number | null)[] =>
    all.map(each =>
      durationQuantile(
        each.flatMap(({ durations }) => durations),
        fraction,
      ),
    )
  return {
    from: new Date(first * stepMs).toISOString(),
    stepSeconds: stepMs / 1000,
    accepted: sum('accepted'),
    rejected: sum('rejected'),
    failed: sum('failed'),
    p50Ms: quantile(0.5),
    p99Ms: quantile(0.99),
    errors,
  }
}

/** Estimates a quantile of the durations, assuming an even distribution within each bucket. */
export function durationQuantile(durations: ActivityStep['durations'], fraction: number): number | null {
  let rest = durations.reduce((sum, { count }) => sum + count, 0) * fraction
  for (const { minMs, maxMs, count } of durations.toSorted((a, b) => a.minMs - b.minMs)) {
    // The last bucket has no upper bound, so its lower bound is used.
    if (rest <= count) return round(maxMs === null ? minMs : minMs + ((maxMs - minMs) * rest) / count)
    rest -= count
  }
  return null
}

const round = (ms: number): number => Math.round(ms * 100) / 100
