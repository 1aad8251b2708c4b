// Figures of different parts are comparable only if the machine kept its speed. A probe runs before and after each
// part, and the part is repeated if either is more than a quarter away from the median probe of the run.
import { median } from './report/figures.ts'
import type { PartResult } from './report/report.ts'

const driftMax = 0.25
const probesMax = 3
const repeatsMax = 2
const runMsMax = 45 * 60_000

/** Returns the median of all probes, or null if there are none. */
export function usualSpeed(results: readonly PartResult[]): number | null {
  const speeds = results.flatMap(({ speeds = [] }) => speeds)
  return speeds.length === 0 ? null : median(speeds, speed => speed)
}

const distance = (speed: number, usual: number | null): number => Math.abs(speed / (usual ?? speed) - 1)

/** Returns how far the probes beside these results are from the usual speed at most, as a share of it. */
export const driftOf = (some: readonly PartResult[], usual: number | null): number =>
  Math.max(0, ...some.flatMap(({ speeds = [] }) => speeds.map(speed => distance(speed, usual))))

export interface Job {
  readonly part: string
  readonly round: number
}

export interface Bench {
  /** Resolves with null if the part has failed. */
  measure(job: Job): Promise<PartResult | null>
  /** Null turns the probes off, and with them the repeats. */
  readonly probe: (() => Promise<number>) | null
  /** The time since the run began. */
  elapsedMs(): number
  /** Receives all results after each part. */
  onResults(results: readonly PartResult[]): void
  onRepeat(reason: string): void
  readonly signal: AbortSignal
}

/**
 * Measures the jobs that `earlier` lacks, and then repeats those that drifted. Repeats come last, because only then is
 * the usual speed known, and a slow phase has had time to pass. Returns a problem for each job that still drifts.
 */
export async function measureSteadily(
  jobs: readonly Job[],
  earlier: readonly PartResult[],
  bench: Bench,
): Promise<string[]> {
  let results = earlier
  let lastSpeed: number | undefined
  const resultOf = (job: Job) => results.find(({ part, round }) => part === job.part && round === job.round)

  /** A disturbance of a few seconds says nothing about a part, so only a lasting one counts. */
  async function probePatiently(probe: () => Promise<number>): Promise<number> {
    for (let count = 1; ; count += 1) {
      const speed = await probe()
      if (count === probesMax || distance(speed, usualSpeed(results)) <= driftMax) return speed
    }
  }

  async function measureBetweenProbes(job: Job): Promise<PartResult | null> {
    if (bench.probe === null) return await bench.measure(job)
    const before = lastSpeed ?? (await probePatiently(bench.probe))
    const result = await bench.measure(job)
    lastSpeed = await probePatiently(bench.probe)
    return result && { ...result, speeds: [before, lastSpeed] }
  }

  async function run(job: Job): Promise<void> {
    const result = await measureBetweenProbes(job)
    if (result !== null) results = [...results.filter(one => one !== resultOf(job)), result]
    bench.onResults(results)
  }

  function describeDrift(job: Job): string | null {
    const result = resultOf(job)
    const drift = result === undefined ? 0 : driftOf([result], usualSpeed(results))
    return drift > driftMax
      ? `the machine's speed drifted by ${Math.round(100 * drift)} % during ${job.part}`
      : null
  }

  for (const job of jobs) if (resultOf(job) === undefined && !bench.signal.aborted) await run(job)
  for (let repeat = 0; repeat < repeatsMax; repeat += 1) {
    for (const job of jobs) {
      const reason = describeDrift(job)
      const endsAtMs = bench.elapsedMs() + 1000 * (resultOf(job)?.seconds ?? 0)
      if (reason === null || endsAtMs > runMsMax || bench.signal.aborted) continue
      bench.onRepeat(reason)
      // The last probe may be the one that drifted, and would then condemn the repeat too.
      lastSpeed = undefined
      await run(job)
    }
  }
  return jobs.flatMap(job => describeDrift(job) ?? [])
}
