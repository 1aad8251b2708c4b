// Detects a disk that is persistently slow, because it is failing or busy with other work. The disk is sampled a few
// times per second, and the detector counts the samples with a slow sync. A paused process or one long sync therefore
// counts only once.
import { type SyncTimes, slowSyncMs, slowSyncsOf } from '../store/sync-times.ts'

export interface PaceLimits {
  /**
   * The window has `samplesMax` samples, one per `sampleIntervalMs`. The disk is slow if `slowSamplesMax` of them had a
   * slow sync.
   */
  readonly samplesMax: number
  readonly slowSamplesMax: number
  /** The disk counts as healthy again after this long without a slow sync. */
  readonly goodMsMin: number
  /** The recovery time doubles with each relapse within `forgivenMs`, up to this limit. */
  readonly goodMsMax: number
  readonly forgivenMs: number
}

export const sampleIntervalMs = 250

/** The disk is slow if its syncs were slow for 6 of the last 30 seconds. */
export const paceLimits: PaceLimits = {
  samplesMax: 120,
  slowSamplesMax: 24,
  goodMsMin: 60_000,
  goodMsMax: 30 * 60_000,
  forgivenMs: 60 * 60_000,
}

export interface SlowDisk {
  /** When the disk became slow, on the clock's `now` scale. */
  readonly sinceMs: number
  /** The mean duration of slow syncs in the last 30 seconds, or the duration of the current sync if that is longer. */
  readonly syncMs: number
}

export interface DiskPace {
  /** Must be called every `sampleIntervalMs`. */
  sample(times: SyncTimes): void
  /** Returns null if the disk is healthy. */
  slow(): SlowDisk | null
}

export function createDiskPace(now: () => number, limits: PaceLimits = paceLimits): DiskPace {
  /** The samples, oldest first. `slowMs` and `slowSyncs` are cumulative. */
  const samples: { readonly isSlow: boolean; readonly slowMs: number; readonly slowSyncs: number }[] = []
  let slowSyncs = 0
  let lastSampleMs = Number.NEGATIVE_INFINITY
  let lastSlowMs = Number.NEGATIVE_INFINITY
  let slowSinceMs: number | null = null
  let goodMs = limits.goodMsMin
  let goodSinceMs = Number.NEGATIVE_INFINITY
  let syncMs = 0

  function begin(atMs: number): void {
    const isRelapse = atMs - goodSinceMs < limits.forgivenMs
    goodMs = isRelapse ? Math.min(2 * goodMs, limits.goodMsMax) : limits.goodMsMin
    slowSinceMs = atMs
  }

  return {
    sample(times) {
      const atMs = now()
      // After a pause of the process, the current sync appears to have lasted for the whole pause.
      const isLate = atMs - lastSampleMs > 4 * sampleIntervalMs
      lastSampleMs = atMs
      const slowNow = slowSyncsOf(times)
      const isSlow = slowNow > slowSyncs || (!isLate && times.underWayMs > slowSyncMs)
      slowSyncs = slowNow
      samples.push({ isSlow, slowMs: times.slowMs, slowSyncs })
      if (samples.length > limits.samplesMax) samples.shift()
      if (isSlow) lastSlowMs = atMs
      const first = samples[0] ?? { slowMs: 0, slowSyncs: 0 }
      const ended = slowSyncs - first.slowSyncs
      const meanMs = ended === 0 ? 0 : (times.slowMs - first.slowMs) / ended
      // Keep the last slow duration during fast samples, because that is what the warning reports.
      if (isSlow) syncMs = Math.max(meanMs, isLate ? 0 : times.underWayMs)
      if (slowSinceMs === null) {
        if (samples.filter(sample => sample.isSlow).length >= limits.slowSamplesMax) begin(atMs)
      } else if (atMs - lastSlowMs >= goodMs) {
        slowSinceMs = null
        goodSinceMs = atMs
      }
    },
    slow: () => (slowSinceMs === null ? null : { sinceMs: slowSinceMs, syncMs }),
  }
}
