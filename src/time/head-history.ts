// Records when this node learned of each partition's head, so that lag can be reported in seconds as well as in
// entries.
import type { Clock } from '../core/clock.ts'

/** The minimum interval between samples. */
const sampleMs = 1000
/** Older samples are thinned out. After a month of uptime, the age of an old entry is still accurate to a tenth. */
const samplesMax = 120

export interface HeadHistory {
  /** Reports that the heads have advanced. */
  advance(): void
  /** Returns the clock time at which a head beyond `index` was first seen, or null if that predates this history. */
  firstSeenAt(partition: number, index: number): number | null
  /** The clock time at which this history started. */
  readonly since: number
}

export function createHeadHistory(init: {
  readonly clock: Clock
  /** The last index of each partition. */
  readonly heads: () => ReadonlyMap<number, number>
}): HeadHistory {
  const { clock } = init
  const since = clock.now()
  const samples: { readonly atMs: number; readonly heads: ReadonlyMap<number, number> }[] = []
  const take = (): void => {
    samples.push({ atMs: clock.now(), heads: new Map(init.heads()) })
    if (samples.length > samplesMax) samples.splice(leastUsefulSample(samples, clock.now()), 1)
  }
  take()

  return {
    since,
    advance() {
      const last = samples.at(-1)?.atMs ?? Number.NEGATIVE_INFINITY
      if (clock.now() - last >= sampleMs) take()
    },
    firstSeenAt(partition, index) {
      const at = samples.findIndex(({ heads }) => (heads.get(partition) ?? 0) > index)
      if (at === 0) return null
      // A head that arrived after the last sample is younger than that sample.
      return (at === -1 ? samples.at(-1) : samples[at])?.atMs ?? null
    },
  }
}

/**
 * Returns the sample whose neighbours are closest together relative to their age. It is never the first or the last.
 */
function leastUsefulSample(samples: readonly { readonly atMs: number }[], nowMs: number): number {
  let found = 1
  let closest = Number.POSITIVE_INFINITY
  for (let at = 1; at < samples.length - 1; at += 1) {
    const [before = 0, after = 0] = [samples[at - 1]?.atMs, samples[at + 1]?.atMs]
    const distance = (after - before) / (nowMs - before)
    if (distance >= closest) continue
    closest = distance
    found = at
  }
  return found
}
