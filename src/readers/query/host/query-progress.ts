// The progress of one query version relative to the partition heads.
import type { Clock } from '../../../core/clock.ts'
import type { HeadHistory } from '../../../time/head-history.ts'
import type { BuildProgress, EventSource } from '../query.ts'
import type { FromRunner } from '../runner-messages.ts'

/** A query with more lag than this counts as catching up, even if it had caught up before. */
const catchingUpLag = 1000
/** A version that is being built has nearly caught up when at most this fraction of the entries is left. */
const nearlyShare = 0.05

export interface QueryProgressInit {
  readonly source: Pick<EventSource, 'heads'>
  readonly headHistory: HeadHistory
  readonly clock: Clock
}

export interface QueryProgress {
  /** The last processed index, by partition. */
  readonly positions: ReadonlyMap<number, number>
  /** Returns 0 if the query has processed nothing in the partition. */
  indexOf(partition: number): number
  /** Whether the query has caught up at least once since it was opened. */
  readonly hasCaughtUp: boolean
  /** Sets the positions from the checkpoints of a newly opened read model. */
  open(positions: Extract<FromRunner, { type: 'opened' }>['positions']): void
  /** Records a progress report from the runner. */
  move(seen: Extract<FromRunner, { type: 'progress' }>): void
  /** Records that the query has caught up. */
  catchUp(): void
  /** The number of unprocessed entries across all partitions. */
  lag(): number
  /** See `lagSeconds` of `QueryStatus`. */
  lagSeconds(): number
  /** See `ratePerSecond` of `QueryStatus`. */
  ratePerSecond(): number
  done(): BuildProgress
  /** Whether the query has no lag, or has caught up before and has little lag. */
  isUpToDate(): boolean
  /** Whether the query has little lag, and either has caught up before or has only a small share of the entries left. */
  isNearlyCaughtUp(): boolean
  /** The partitions that have unprocessed entries. */
  partitionsBehind(): readonly number[]
  /** Whether the query has reached all of these positions. */
  hasReached(positions: ReadonlyMap<number, number>): boolean
}

export function createQueryProgress({ source, headHistory, clock }: QueryProgressInit): QueryProgress {
  const rate = createRateMeter(clock)
  let positions = new Map<number, number>()
  /** The wall time of the last processed event, by partition. */
  const lastSeenMs = new Map<number, number>()
  let hasCaughtUp = false
  const lag = (): number => lagOf(source.heads(), positions)
  const done = (): BuildProgress => progressOf(source.heads(), positions)

  /**
   * Estimates the age of the oldest committed event in this partition that is not processed yet. The estimate is an
   * upper bound. It is based on when this node learned of the event or, for older events, on the time of the last
   * processed event.
   */
  function secondsBehind(partition: number): number {
    const learnedAtMs = headHistory.firstSeenAt(partition, positions.get(partition) ?? 0)
    const seenMs = lastSeenMs.get(partition)
    const ages = [
      ...(learnedAtMs === null ? [] : [clock.now() - learnedAtMs]),
      ...(seenMs === undefined ? [] : [clock.wallTime() - seenMs]),
    ]
    const ageMs = ages.length === 0 ? clock.now() - headHistory.since : Math.min(...ages)
    return Math.max(0, Math.round(ageMs / 100) / 10)
  }

  return {
    get positions() {
      return positions
    },
    indexOf: partition => positions.get(partition) ?? 0,
    get hasCaughtUp() {
      return hasCaughtUp
    },
    open(found) {
      positions = new Map(found)
      hasCaughtUp = false
    },
    move({ partition, index, events, timeMs }) {
      positions.set(partition, index)
      rate.handled(events)
      if (timeMs !== null) lastSeenMs.set(partition, timeMs)
    },
    catchUp() {
      hasCaughtUp = true
    },
    lag,
    // Use the maximum: one stalled partition makes the query late, however well the others do.
    lagSeconds: () => Math.max(0, ...partitionsBehind(source.heads(), positions).map(secondsBehind)),
    ratePerSecond: () => rate.perSecond(),
    done,
    isUpToDate: () => lag() <= (hasCaughtUp ? catchingUpLag : 0),
    isNearlyCaughtUp() {
      // After a restart, a query catches up at once with heads that are not known yet.
      if (hasCaughtUp) return lag() <= catchingUpLag
      // Under a steady stream of commits, the lag may never reach zero.
      const { done: seen, total } = done()
      return total - seen <= Math.min(catchingUpLag, total * nearlyShare)
    },
    partitionsBehind: () => partitionsBehind(source.heads(), positions),
    hasReached: other => hasReached(positions, other),
  }
}

// The following functions compare positions with heads.

type Indexes = ReadonlyMap<number, number>

/** Counts the unprocessed entries across all partitions. */
function lagOf(heads: Indexes, positions: Indexes): number {
  let lag = 0
  for (const [partition, index] of heads) lag += Math.max(0, index - (positions.get(partition) ?? 0))
  return lag
}

function progressOf(heads: Indexes, positions: Indexes): BuildProgress {
  let total = 0
  for (const index of heads.values()) total += index
  return { done: total - lagOf(heads, positions), total }
}

function partitionsBehind(heads: Indexes, positions: Indexes): readonly number[] {
  return [...heads].flatMap(([partition, index]) =>
    index > (positions.get(partition) ?? 0) ? [partition] : [],
  )
}

/** Whether `positions` has reached `other` in every partition. */
function hasReached(positions: Indexes, other: Indexes): boolean {
  return [...other].every(([partition, index]) => (positions.get(partition) ?? 0) >= index)
}

// The following code measures the throughput of a query.

/** The length of the sliding window for the rate. */
const windowSeconds = 5

interface RateMeter {
  handled(events: number): void
  perSecond(): number
}

function createRateMeter(clock: Clock): RateMeter {
  /** Event counts by second. */
  const counts: { readonly second: number; events: number }[] = []
  const startedAt = clock.now()
  const secondOf = (): number => Math.floor(clock.now() / 1000)

  return {
    handled(events) {
      const second = secondOf()
      const last = counts.at(-1)
      if (last?.second === second) last.events += events
      else counts.push({ second, events })
      if (counts.length > windowSeconds + 1) counts.shift()
    },
    perSecond() {
      const second = secondOf()
      const since = second - windowSeconds
      const events = counts.reduce((sum, count) => (count.second > since ? sum + count.events : sum), 0)
      const seconds = Math.min(
        (clock.now() - startedAt) / 1000,
        windowSeconds - 1 + (clock.now() / 1000 - second),
      )
      return seconds < 0.001 ? 0 : Math.round(events / Math.max(seconds, 0.2))
    },
  }
}
