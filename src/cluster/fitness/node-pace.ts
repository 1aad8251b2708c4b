// Measures the speed of this node's disk and CPU, and compares it with that of its peers. Both figures are costs per
// unit of work, so a node that merely has more work does not stand out. A node compares its better samples with the
// worse samples of its peers, so neither noise nor a slowdown that reaches all nodes makes a difference between them.
import type { ThreadTimes } from '../../core/clock.ts'
import type { SyncTimes } from '../../store/sync-times.ts'
import { sampleIntervalMs } from './disk-pace.ts'

export type Resource = 'disk' | 'cpu'

/**
 * For the disk, the duration of a sync in milliseconds. For the CPU, the factor by which waiting prolongs the work of
 * the main thread. A figure is omitted if it is not known.
 */
export type Pace = { readonly [resource in Resource]?: number | undefined }

/** The window covers 15 s. It covers more if samples are late, or if the disk is idle in some of them. */
const samplesMax = 60
/** Below these figures, no node counts as slow. */
const floors = { disk: 50, cpu: 4 } as const
/** A slow node takes at least this many times as long as most of its peers. */
const factorMin = 4
/** A shorter wait for the CPU within one sample does no harm. */
const lostMsMin = 100
/** The node counts as starved if it was in half of this many consecutive samples. */
const recentSamples = 8
/** It then counts as starved for this long, which outlasts the reports of slow links that it has caused. */
const starvedMs = 20_000

export interface NodePace {
  /** Must be called every `sampleIntervalMs`. Returns whether the node lacked CPU time in this sample. */
  sample(syncs: SyncTimes | undefined, thread: ThreadTimes | undefined): boolean
  /** The figures that three quarters of the samples stay within. Peers compare themselves with these. */
  atWorst(): Pace
  /** The figure that three quarters of the samples reach, if that is above the floor. */
  excess(resource: Resource): number | undefined
  /** Whether the node has lacked CPU time in the last seconds, whatever the state of its peers. */
  isStarved(): boolean
}

export function createNodePace(now: () => number): NodePace {
  const samples: Record<Resource, { readonly figure: number; readonly isSlow: boolean }[]> = {
    disk: [],
    cpu: [],
  }
  let lastThread: (ThreadTimes & { readonly atMs: number }) | undefined
  let lastSyncs = { count: 0, sumMs: 0 }
  let starvedAtMs = Number.NEGATIVE_INFINITY

  function record(resource: Resource, figure: number, isHarmful = true): boolean {
    const isSlow = isHarmful && figure >= floors[resource]
    if (samples[resource].push({ figure, isSlow }) > samplesMax) samples[resource].shift()
    return isSlow
  }

  /** Returns whether the thread was starved in this sample. */
  function sampleCpu(thread: ThreadTimes | undefined): boolean {
    const last = lastThread
    lastThread = thread && { ...thread, atMs: now() }
    if (last === undefined || thread === undefined) return false
    const elapsedMs = now() - last.atMs
    const ranMs = Math.max(1, thread.ranMs - last.ranMs)
    const waitedMs = thread.waitedMs - last.waitedMs
    // The kernel does not count the pauses of a process or of a virtual machine as waiting, but they delay the sample.
    const wasPaused = elapsedMs - sampleIntervalMs - ranMs - waitedMs >= lostMsMin
    const lostMs = wasPaused ? elapsedMs - ranMs : waitedMs
    return record('cpu', 1 + lostMs / ranMs, lostMs >= lostMsMin)
  }

  function quantile(resource: Resource, share: number): number | undefined {
    const figures = samples[resource].map(({ figure }) => figure).sort((a, b) => a - b)
    return figures.length < samplesMax / 4 ? undefined : figures[Math.floor(share * figures.length)]
  }

  const countSlow = (resource: Resource, last: number): number =>
    samples[resource].slice(-last).filter(({ isSlow }) => isSlow).length

  return {
    sample(syncs, thread) {
      const isStarved = sampleCpu(thread)
      if (isStarved && countSlow('cpu', recentSamples) >= recentSamples / 2) starvedAtMs = now()
      if (syncs === undefined) return isStarved
      const count = syncs.counts.reduce((sum, bucket) => sum + bucket.count, 0)
      // Without a CPU, a sync takes long on any disk.
      if (count > lastSyncs.count && !isStarved)
        record('disk', (syncs.sumMs - lastSyncs.sumMs) / (count - lastSyncs.count))
      lastSyncs = { count, sumMs: syncs.sumMs }
      return isStarved
    },
    atWorst: () => ({ disk: quantile('disk', 0.75), cpu: quantile('cpu', 0.75) }),
    excess: resource =>
      countSlow(resource, samplesMax) >= 0.75 * samplesMax ? quantile(resource, 0.25) : undefined,
    isStarved: () => now() - starvedAtMs < starvedMs,
  }
}

/**
 * Returns the figure that most peers stay within, if this node's own is several times as high. A peer that did not
 * answer is null, and counts as slow. A peer without a figure does not count.
 */
export function outpacedBy(
  own: number,
  resource: Resource,
  peers: readonly (Pace | null)[],
): number | undefined {
  const figures = peers.flatMap(pace => (pace === null ? Number.POSITIVE_INFINITY : (pace[resource] ?? [])))
  const most = figures.sort((a, b) => a - b)[figures.length >> 1]
  return most !== undefined && own >= factorMin * most ? most : undefined
}
