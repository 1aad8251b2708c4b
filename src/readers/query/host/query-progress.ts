// The progress of one query version relative to the partition heads.
//
// A checkpoint is what the runner has stored. A position also includes the entries after the checkpoint that the query
// does not want. Those count as done: after a crash, the query reads them again and finds nothing to handle.
// Both include the open transaction of a busy query. Code that acts on a position, as by removing events, needs `committedPositions`.
import { invariant } from '../../../core/assert.ts'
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
  /** Returns how far a query that is done up to this index may skip. */
  skip(partition: number, index: number): number
  /** A held version skips nothing, so that the next version can reach its positions. */
  isHeld(): boolean
}

export interface QueryProgress {
  /** The last index that is processed or skipped, by partition. */
  readonly positions: ReadonlyMap<number, number>
  /** Returns the position, or 0 if the query has processed nothing in the partition. */
  indexOf(partition: number): number
  /** The positions that a crash of the thread or the process cannot take back. */
  committedPositions(): ReadonlyMap<number, number>
  /** Whether answers may have shown more than the file has. */
  isAheadOfFile(): boolean
  /** The number of handled events that a crash would take back, or has taken back if no runner has opened since. */
  uncommittedEvents(): number
  /** Records that the runner has committed all that it has reported. */
  commit(): void
  /** Whether the query has yet to repeat batches that answers may have shown before a crash. */
  isRepeating(): boolean
  /** Accepts that answers go back. */
  forgetLost(): void
  readonly checkpoints: ReadonlyMap<number, number>
  readonly checkpointOf: (partition: number) => number
  /** Records that the query wants nothing in this range. It counts only if the query has reached its start. */
  skipRange(partition: number, range: { readonly afterIndex: number; readonly throughIndex: number }): void
  /** Advances all positions over the ranges that can be skipped now. */
  skipAll(): void
  /** Whether the query has caught up at least once since it was opened. */
  readonly hasCaughtUp: boolean
  /** Sets the positions from the checkpoints of a newly opened read model. */
  open(positions: Extract<FromRunner, { type: 'opened' }>['positions']): void
  /** Records a progress report from the runner. */
  move(seen: Extract<FromRunner, { type: 'progress' }>): void
  /** Adds handled events to the rate. */
  count(events: number): void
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

export function createQueryProgress({
  source,
  headHistory,
  clock,
  skip,
  isHeld,
}: QueryProgressInit): QueryProgress {
  const rate = createRateMeter(clock)
  let checkpoints = new Map<number, number>()
  /** Invariant: no position is below its checkpoint. */
  let positions = new Map<number, number>()
  /** The wall time of the last processed event, by partition. */
  const lastSeenMs = new Map<number, number>()
  /** For each partition with uncommitted progress, its position before that. */
  const committed = new Map<number, number>()
  let uncommittedEvents = 0
  /** The uncommitted checkpoints of an earlier runner, until this one has reached them. */
  const lost = new Map<number, number>()
  let hasCaughtUp = false
  const checkpointOf = (partition: number): number => checkpoints.get(partition) ?? 0

  function commit(): void {
    committed.clear()
    uncommittedEvents = 0
  }

  /** The result is remembered, so that a position does not fall back when the next match arrives. */
  function indexOf(partition: number): number {
    const known = positions.get(partition) ?? 0
    const index = isHeld() ? known : skip(partition, known)
    if (index > 0) positions.set(partition, index)
    return index
  }

  /** Brings all positions up to date, and compares them with the heads. */
  function compare<Result>(measure: (heads: Indexes, positions: Indexes) => Result): Result {
    const heads = source.heads()
    for (const partition of heads.keys()) indexOf(partition)
    return measure(heads, positions)
  }

  const currentPositions = (): Indexes => compare(() => positions)
  const lag = (): number => compare(lagOf)
  const done = (): BuildProgress => compare(progressOf)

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
      return currentPositions()
    },
    indexOf,
    committedPositions: () => new Map([...currentPositions(), ...committed]),
    isAheadOfFile: () => committed.size + lost.size > 0,
    uncommittedEvents: () => uncommittedEvents,
    commit,
    isRepeating: () => lost.size > 0,
    forgetLost: () => lost.clear(),
    get checkpoints() {
      return checkpoints
    },
    checkpointOf,
    skipRange(partition, { afterIndex, throughIndex }) {
      const known = positions.get(partition) ?? 0
      if (!isHeld() && known >= afterIndex && known < throughIndex) positions.set(partition, throughIndex)
    },
    skipAll: () => void currentPositions(),
    get hasCaughtUp() {
      return hasCaughtUp
    },
    open(found) {
      for (const partition of committed.keys())
        lost.set(partition, Math.max(checkpointOf(partition), lost.get(partition) ?? 0))
      commit()
      checkpoints = new Map(found)
      for (const [partition, index] of lost) if (checkpointOf(partition) >= index) lost.delete(partition)
      positions = new Map(found)
      hasCaughtUp = false
    },
    move({ partition, index, timeMs, events, isUncommitted }) {
      invariant(
        index >= checkpointOf(partition),
        'G4: a checkpoint never moves back while its read model is open',
      )
      if (isUncommitted === true) {
        committed.getOrInsert(partition, positions.get(partition) ?? 0)
        uncommittedEvents += events
      }
      if (index >= (lost.get(partition) ?? 0)) lost.delete(partition)
      checkpoints.set(partition, index)
      positions.set(partition, Math.max(index, positions.get(partition) ?? 0))
      if (timeMs !== null) lastSeenMs.set(partition, timeMs)
    },
    count: rate.handled,
    catchUp() {
      hasCaughtUp = true
    },
    lag,
    // Use the maximum: one stalled partition makes the query late, however well the others do.
    lagSeconds: () => Math.max(0, ...compare(partitionsBehind).map(secondsBehind)),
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
    partitionsBehind: () => compare(partitionsBehind),
    hasReached: other => hasReached(currentPositions(), other),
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
