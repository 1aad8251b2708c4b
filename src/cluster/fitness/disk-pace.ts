// Detects a disk that is persistently slow, because it is failing or busy with other work. The disk is sampled a few
// times per second, and the detector counts the samples with a slow sync. A paused process or one long sync therefore
// counts only once. Without CPU time, a sync takes long on any disk, so those samples do not count.
import { type SyncTimes, slowSyncMs, slowSyncsOf } from '../../store/sync-times.ts'
import { createProbation, type ProbationLimits } from './probation.ts'

export interface PaceLimits extends ProbationLimits {
  /**
   * The window has `samplesMax` samples, one per `sampleIntervalMs`. The disk is slow if `slowSamplesMax` of them had a
   * slow sync.
   */
  readonly samplesMax: number
  readonly slowSamplesMax: number
}

export const sampleIntervalMs = 250
/** A lack of CPU time cannot explain a sync that takes this long while the samples are on time. */
const hangingSyncMs = 10_000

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
  /** Must be called every `sampleIntervalMs`. `isStarved` means that the node is short of CPU time. */
  sample(times: SyncTimes, isStarved: boolean): void
  /** Returns null if the disk is healthy. */
  slow(): SlowDisk | null
  /** Counts the samples with a slow sync in the window, or in its last `withinMs`. */
  slowSamples(withinMs?: number): number
}

export function createDiskPace(now: () => number, limits: PaceLimits = paceLimits): DiskPace {
  /** The samples, oldest first. `slowMs` and `slowSyncs` are cumulative. */
  const samples: { readonly isSlow: boolean; readonly slowMs: number; readonly slowSyncs: number }[] = []
  let slowSyncs = 0
  let lastSampleMs = Number.NEGATIVE_INFINITY
  let syncMs = 0
  const probation = createProbation(now, limits)
  const slowSamples = (withinMs = Number.POSITIVE_INFINITY): number =>
    samples.slice(-withinMs / sampleIntervalMs).filter(sample => sample.isSlow).length

  return {
    sample(times, isStarved) {
      const atMs = now()
      // After a pause of the process, the current sync appears to have lasted for the whole pause.
      const isLate = atMs - lastSampleMs > 4 * sampleIntervalMs
      lastSampleMs = atMs
      const slowNow = slowSyncsOf(times)
      const isSlow = slowNow > slowSyncs || (!isLate && times.underWayMs > slowSyncMs)
      slowSyncs = slowNow
      const isExcused = isStarved && (isLate || times.underWayMs < hangingSyncMs)
      samples.push({ isSlow: isSlow && !isExcused, slowMs: times.slowMs, slowSyncs })
      if (samples.length > limits.samplesMax) samples.shift()
      const first = samples[0] ?? { slowMs: 0, slowSyncs: 0 }
      const ended = slowSyncs - first.slowSyncs
      const meanMs = ended === 0 ? 0 : (times.slowMs - first.slowMs) / ended
      // Keep the last slow duration during fast samples, because that is what the warning reports.
      if (isSlow) syncMs = Math.max(meanMs, isLate ? 0 : times.underWayMs)
      probation.observe(isSlow, slowSamples() >= limits.slowSamplesMax)
    },
    slow() {
      const sinceMs = probation.sinceMs()
      return sinceMs === null ? null : { sinceMs, syncMs }
    },
    slowSamples,
  }
}
