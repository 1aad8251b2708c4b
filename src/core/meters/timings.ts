// Latency histograms and outcome counts by call name. Recording a call costs a few additions, and the number of names
// is bounded.

/** The upper bounds of the histogram buckets, in milliseconds. */
export const durationsMs = [0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10_000] as const

/** Further names are counted together under {@link otherNames}. */
const namesMax = 100
export const otherNames = 'others'

/** The durations and outcomes of the calls with one name since the node started. */
export interface Timing {
  readonly count: number
  readonly rejected: number
  readonly failed: number
  readonly sumMs: number
  /**
   * The counts of the buckets up to 0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000 and 10 000 ms, and of
   * longer calls.
   */
  readonly counts: readonly number[]
}

export interface Timings {
  add(name: string, ms: number, end: 'done' | 'rejected' | 'failed'): void
  read(): ReadonlyMap<string, Timing>
}

export const noTiming: Timing = {
  count: 0,
  rejected: 0,
  failed: 0,
  sumMs: 0,
  counts: new Array<number>(durationsMs.length + 1).fill(0),
}

/** Returns null if there were no calls. */
export function meanMsOf(timings: Iterable<Timing>): number | null {
  const all = [...timings]
  const count = all.reduce((sum, one) => sum + one.count, 0)
  return count === 0 ? null : all.reduce((sum, one) => sum + one.sumMs, 0) / count
}

type Counting = { -readonly [Field in keyof Timing]: Timing[Field] } & { counts: number[] }

export function createTimings(): Timings {
  const known = new Map<string, Counting>()
  function begin(name: string): Counting {
    return known.getOrInsertComputed(name, () => ({ ...noTiming, counts: [...noTiming.counts] }))
  }
  return {
    add(name, ms, end) {
      const timing = known.get(name) ?? begin(known.size < namesMax ? name : otherNames)
      timing.count += 1
      timing.sumMs += ms
      if (end !== 'done') timing[end] += 1
      let bucket = 0
      while (bucket < durationsMs.length && ms > (durationsMs[bucket] ?? 0)) bucket += 1
      timing.counts[bucket] = (timing.counts[bucket] ?? 0) + 1
    },
    read: () => known,
  }
}

/** Allows for an application with many event types. Further pairs are not counted. */
const pairsMax = 1000

/** Counts pairs of names. Recording costs one addition, because the combined key is built only on reading. */
export interface PairCounts {
  add(first: string, second: string): void
  /** Returns the counts, keyed by `<first> <second>`. */
  read(): ReadonlyMap<string, Timing>
}

export function createPairCounts(): PairCounts {
  const known = new Map<string, Map<string, number>>()
  let pairs = 0
  return {
    add(first, second) {
      const counts = known.get(first)
      const count = counts?.get(second)
      if (counts !== undefined && count !== undefined) {
        counts.set(second, count + 1)
        return
      }
      if (pairs === pairsMax) return
      pairs += 1
      known.set(first, (counts ?? new Map<string, number>()).set(second, 1))
    },
    read: () =>
      new Map(
        [...known].flatMap(([first, counts]) =>
          [...counts].map(([second, count]) => [`${first} ${second}`, { ...noTiming, count }] as const),
        ),
      ),
  }
}
