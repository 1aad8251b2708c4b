// A histogram of fsync latencies, for operators and for deciding whether a node is too slow to lead.

/** The upper bounds of the buckets. */
const boundsMs = [0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10_000] as const
/** A healthy disk rarely takes longer, even a busy or spinning one. This must be one of the bounds. */
export const slowSyncMs = 250

export interface SyncTimes {
  readonly sumMs: number
  /** The non-cumulative count of each bucket. A `maxMs` of null is the bucket above all bounds. */
  readonly counts: readonly { readonly maxMs: number | null; readonly count: number }[]
  /** The total duration of the syncs that took longer than `slowSyncMs`. */
  readonly slowMs: number
  /** The duration so far of the sync in progress, or 0 if there is none. */
  readonly underWayMs: number
}

export interface SyncCounter {
  took(ms: number): void
  times(underWayMs: number): SyncTimes
}

export function createSyncCounter(): SyncCounter {
  const counts = new Array<number>(boundsMs.length + 1).fill(0)
  let sumMs = 0
  let slowMs = 0
  return {
    took(ms) {
      const found = boundsMs.findIndex(maxMs => ms <= maxMs)
      const bucket = found === -1 ? boundsMs.length : found
      counts[bucket] = (counts[bucket] ?? 0) + 1
      sumMs += ms
      if (ms > slowSyncMs) slowMs += ms
    },
    times: underWayMs => ({
      sumMs,
      slowMs,
      counts: counts.map((count, bucket) => ({ maxMs: boundsMs[bucket] ?? null, count })),
      underWayMs,
    }),
  }
}

/** Counts the finished syncs that took longer than `slowSyncMs`. */
export const slowSyncsOf = ({ counts }: SyncTimes): number =>
  counts.reduce((sum, { maxMs, count }) => (maxMs === null || maxMs > slowSyncMs ? sum + count : sum), 0)
