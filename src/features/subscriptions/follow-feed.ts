// Streams the committed events of all partitions in batches, each event once and each partition in order. A reader that
// is catching up reads its own batches. Once caught up, it shares those of the live tail.
import type { Clock } from '../../core/clock.ts'
import type { AggregateKey } from '../../core/command.ts'
import { GlynError, hasCode } from '../../core/errors.ts'
import { formatOpen, type PositionInEntry, parseCursor } from '../../core/event-cursor.ts'
import {
  checkEventFilter,
  type RenamedTypes,
  type SubscriptionFilter,
  toStoredFilter,
} from '../../core/event-filter.ts'
import { isArchiveFailure } from '../../core/history-offloaded.ts'
import { partitionOf } from '../../core/partition-of.ts'
import type { Positions } from '../../core/position.ts'
import type { StoredEvent } from '../../core/record.ts'
import { formatToken, parseToken } from '../../core/token.ts'
import { type Feed, readPage } from '../../pubsub/feed.ts'
import {
  createFeedBatch,
  type FeedBatch,
  type FollowedAggregate,
  isEventOf,
} from '../../pubsub/feed-batch.ts'
import type { LiveTail, TailCursor } from '../../pubsub/live-tail.ts'
import { createTurns, type Turns } from '../../pubsub/turns.ts'
import { hasPassed } from '../../store/ordered-reader.ts'
import { describeTruncation, type Truncation } from '../../store/shared-log.ts'
import { createWaker } from '../../time/waker.ts'
import {
  createOrderedPages,
  type OrderedPages,
  type OrderSource,
  type ReadEvents,
} from '../ordering/ordered-pages.ts'
import type { ExportCheck } from '../retention/deletion-overlap.ts'
import type { RunningCopies, RunningCopy } from '../retention/running-copies.ts'

/** The page size per partition. Processing a page takes about half a millisecond. */
const pageEvents = 50
/** The retry delay for a partition whose replicas cannot be read. */
const retryMs = 500
/** A bounded reader fails after stalling this long on a missing key or an unavailable archive. */
const stallMsMax = 10_000

export interface FollowInit {
  /** `start`, `now`, a position token, or a position within an entry as batches report it. */
  readonly from: string
  /**
   * With `now`, the feed ends after the events that this node knew to be committed at the time of the call. With a
   * token, it ends exactly there, so that another subscription can continue from that token.
   */
  readonly until?: 'now' | (string & {}) | undefined
  readonly filter?: SubscriptionFilter | undefined
  /** The former names of renamed event types. */
  readonly renamed?: RenamedTypes
  /** Holds the filter of each active reader. */
  readonly followed?: Set<SubscriptionFilter> | undefined
  /** Tracks each active bounded reader, such as an export. */
  readonly copies?: Pick<RunningCopies, 'begin' | 'end'> | undefined
  /** Makes a bounded reader fail if a deletion beyond `heads` has left it with part of an aggregate. */
  readonly checkExport?: ((heads: Positions) => ExportCheck) | undefined
  readonly signal?: AbortSignal | undefined
  /** Aborted when the node stops. The iteration then throws SHUTTING_DOWN, because more events may exist. */
  readonly closed?: AbortSignal
  readonly partitions: readonly number[]
  /** If omitted, no type is grouped. */
  readonly partitionOf?: (aggregate: AggregateKey) => number
  readonly clock: Clock
  /** Shared with other readers of this node. */
  readonly turns?: Turns
  /** If omitted, the reader also reads the end of the log on its own. */
  readonly tail?: LiveTail
  /** Delivers events in the global order. If omitted, only each partition is ordered. */
  readonly inOrder?: OrderSource | undefined
  /** Whether all members can read packed tokens. */
  readonly isPacked?: () => boolean
  /** Whether all members can read positions between the parts of an event. */
  readonly hasParts?: () => boolean
}

/** Every batch advances the position, even if the filter has left it empty. */
export interface FollowedFeed extends AsyncGenerator<FeedBatch, void, undefined> {
  /** The starting token. `now` refers to the time of the call, not to the start of the iteration. */
  readonly start: string
}

/** Ends without an error when the signal is aborted. Slow readers get backpressure: at most one page is read ahead. */
export function followFeed(feed: Feed, init: FollowInit): FollowedFeed {
  const { from, filter, renamed, signal, closed, clock } = init
  const { turns = createTurns(clock), isPacked = () => false, hasParts = () => false } = init
  const followed = followedAggregate(
    filter,
    init.partitionOf ?? (key => partitionOf(key, init.partitions.length)),
  )
  // The events of a single aggregate are already totally ordered.
  const order = followed === undefined ? init.inOrder : undefined
  const tail = order === undefined ? init.tail : order.tail
  const chosen = (batch: FeedBatch): FeedBatch => {
    const own = followed === undefined ? batch : batch.ofAggregate(followed)
    return filter === undefined ? own : own.select(filter, renamed)
  }
  /** Restricts positions to the partitions that are read. */
  const own = (positions: Positions): Positions =>
    followed === undefined
      ? positions
      : new Map([[followed.partition, positions.get(followed.partition) ?? 0]])
  // Capture the heads now, not when the iteration starts.
  const heads = own(new Map(feed.heads()))
  /** Aborted when the reader stops iterating. */
  const left = new AbortController()
  const isAborted = (): boolean => signal?.aborted === true || left.signal.aborted

  async function* iterate(): AsyncGenerator<FeedBatch, void, undefined> {
    // Avoid AbortSignal.any: Node retains such a signal and its listeners until it is aborted.
    const ending = new AbortController()
    const { signal: ended } = ending
    const end = (): void => ending.abort()
    const sources = [signal, closed, left.signal].filter(one => one !== undefined)
    for (const source of sources) source.addEventListener('abort', end)
    if (sources.some(({ aborted }) => aborted)) end()
    const waker = createWaker(ended, clock)
    let stopAdvance = feed.onAdvance(waker.wake)
    /** The positions delivered so far. The map is never mutated, because batches refer to it. */
    let positions: Positions = new Map()
    let loss: Truncation | undefined
    const stopWatching = feed.onTruncated?.(truncation => {
      if ((positions.get(truncation.partition) ?? 0) <= truncation.keptIndex) return
      loss = truncation
      waker.wake()
    })
    const reading = { ...filter }
    let copy: RunningCopy | undefined
    let ordered: OrderedPages | undefined
    let seat: TailCursor | undefined
    /** The number of the next tail batch, or null if the next events come from the store. */
    let number: number | null = null
    try {
      if (filter !== undefined) checkEventFilter(filter)
      init.followed?.add(reading)
      let stored = filter && toStoredFilter(filter, renamed ?? new Map())
      const resumeAt = from === 'start' || from === 'now' ? undefined : parseCursor(from)
      const open = new Map(resumeAt?.open)
      checkPartitions(from, open, init.partitions)
      positions = own(startingPositions(heads, { ...init, from: resumeAt?.token ?? from }))
      for (const partition of open.keys()) if (!heads.has(partition)) open.delete(partition)
      const until = endingPositions(heads, init)
      const ends = until && own(until)
      if (ends !== null && followed === undefined) copy = { name: 'an export', filter: reading, ends }
      if (copy !== undefined) await init.copies?.begin(copy, ended)
      const exportCheck = copy && init.checkExport?.(heads)
      let isFarBehind = false
      let stallError: unknown
      const onFailure = (error: unknown): void => {
        if (hasCode(error, 'KEY_UNAVAILABLE') || isArchiveFailure(error)) stallError = error
      }
      const yieldTurn = async (): Promise<void> => {
        while (turns.isOver() && !isAborted()) await turns.next()
      }
      ordered =
        order === undefined
          ? undefined
          : createOrderedPages(order, {
              from: resumeAt?.token ?? '',
              signal: ended,
              yieldTurn,
              onFailure,
              read: (partition, range) =>
                feed.read(partition, { ...range, filter: stored }, { signal: ended }),
            })
      let stalledSince: number | undefined

      /** Reads one page of each partition, after its position and up to its goal. */
      async function* readPartitions(goal: Positions | undefined): AsyncGenerator<ReadEvents> {
        for (const [partition, head] of own(feed.heads())) {
          const afterIndex = positions.get(partition) ?? 0
          if (head < afterIndex) await checkPositionExists(feed, partition, afterIndex)
          /** The last index to deliver. A page may extend beyond the head that was read earlier. */
          const endIndex = goal === undefined ? Number.POSITIVE_INFINITY : (goal.get(partition) ?? 0)
          if (Math.min(head, endIndex) <= afterIndex) continue
          await yieldTurn()
          const range = { partition, afterIndex, limit: pageEvents, filter: stored, signal: ended }
          const page = await readPage(feed, range, onFailure)
          if (isAborted()) return
          closed?.throwIfAborted()
          if (page === undefined || page.throughIndex <= afterIndex) continue
          isFarBehind ||= page.throughIndex < head
          const after = new Map(positions).set(partition, Math.min(page.throughIndex, endIndex))
          yield { events: page.events.filter(({ index }) => index <= endIndex), after, order: '' }
        }
      }

      while (!isAborted()) {
        closed?.throwIfAborted()
        if (loss !== undefined) throw truncatedError(loss)
        if (number !== null) {
          const found: ReturnType<TailCursor['batch']> = seat?.batch(number)
          if (found === undefined) {
            await waker.next()
          } else if (found === null) {
            number = null
            seat?.leave()
            seat = undefined
            stopAdvance = feed.onAdvance(waker.wake)
          } else if (turns.isOver()) {
            await turns.next()
          } else {
            number = found.number + 1
            const batch = chosen(found.batch)
            positions = batch.after
            yield batch
          }
          continue
        }

        const tailEnd = seat?.end()
        const goal = ends ?? tailEnd?.positions
        let hasRead = false
        isFarBehind = false
        stallError = undefined
        for await (const page of ordered?.pages(positions, goal) ?? readPartitions(goal)) {
          const before = positions
          positions = page.after
          hasRead = true
          exportCheck?.add(page.events)
          const rows = page.events.filter(row => !isSeen(row, open.get(row.partition)))
          for (const [partition, { index }] of open)
            if (index <= (positions.get(partition) ?? 0)) open.delete(partition)
          // With a sequence, a store that indexes by sequence need not search for the position.
          const last = followed && rows.findLast(row => isEventOf(followed, row))
          if (last !== undefined) stored = { ...stored, fromSequence: last.sequence + 1 }
          const batch = createFeedBatch({
            rows,
            before,
            after: positions,
            open: formatOpen(open),
            order: page.order,
            isPacked: isPacked(),
            hasParts: hasParts(),
          })
          yield chosen(batch)
          // The reader may have consumed only part of the batch.
          closed?.throwIfAborted()
        }
        if (isAborted()) return
        isFarBehind ||= ordered?.isInOrder() === false
        if (ends !== null && hasPassed(positions, ends)) {
          await exportCheck?.finish(ended).catch((error: unknown) => {
            if (!isAborted()) throw error
          })
          return
        }
        if (hasRead || stallError === undefined) stalledSince = undefined
        else stalledSince ??= clock.now()
        if (ends !== null && stalledSince !== undefined && clock.now() - stalledSince >= stallMsMax)
          throw stallError
        if (tailEnd !== undefined && open.size === 0 && isSame(positions, own(tailEnd.positions))) {
          number = tailEnd.next
          stopAdvance()
        } else if (ends === null && tail !== undefined && seat === undefined && !isFarBehind) {
          seat = tail.follow(waker.wake, followed, positions)
        } else if (!hasRead) {
          await waker.next(retryMs)
        }
      }
    } finally {
      init.followed?.delete(reading)
      if (copy !== undefined) init.copies?.end(copy)
      seat?.leave()
      stopAdvance()
      stopWatching?.()
      ordered?.close()
      waker.close()
      for (const source of sources) source.removeEventListener('abort', end)
    }
  }

  const batches = iterate()
  const leave = batches.return.bind(batches)
  return Object.assign(batches, {
    start: from === 'start' ? '' : from === 'now' ? formatToken(heads) : (from.split('+')[0] ?? ''),
    /** Without the abort, a waiting generator would notice the return only at the next event. */
    return() {
      left.abort()
      return leave()
    },
  })
}

/** Returns undefined unless the filter selects exactly one aggregate. */
function followedAggregate(
  filter: SubscriptionFilter | undefined,
  partitionFor: (aggregate: AggregateKey) => number,
): FollowedAggregate | undefined {
  const { aggregateTypes, aggregateId: id, fromSequence = 1 } = filter ?? {}
  // An invalid filter is reported when the iteration starts.
  const type = aggregateTypes?.[0]
  if (type === undefined || id === undefined) return undefined
  return { type, id, fromSequence, partition: partitionFor({ type, id }) }
}

/** Whether the event precedes the resume position within its entry. */
const isSeen = ({ index, offset, part = 1 }: StoredEvent, cut: PositionInEntry | undefined): boolean =>
  index === cut?.index && (offset < cut.seen || (offset === cut.seen && part <= cut.parts))

const isSame = (positions: Positions, others: Positions): boolean =>
  [...others].every(([partition, index]) => (positions.get(partition) ?? 0) === index)

function startingPositions(
  heads: Positions,
  options: { readonly from: string; readonly partitions: readonly number[] },
): Positions {
  if (options.from === 'start') return new Map()
  if (options.from === 'now') return heads
  return parseKnownToken(options.from, options.partitions)
}

/** Returns null for an unbounded feed. */
function endingPositions(
  heads: Positions,
  options: { readonly until?: string | undefined; readonly partitions: readonly number[] },
): Positions | null {
  if (options.until === undefined) return null
  return options.until === 'now' ? heads : parseKnownToken(options.until, options.partitions)
}

function parseKnownToken(token: string, partitions: readonly number[]): Positions {
  const positions = parseToken(token)
  checkPartitions(formatToken(positions), positions, partitions)
  return positions
}

function checkPartitions(
  token: string,
  named: ReadonlyMap<number, unknown>,
  partitions: readonly number[],
): void {
  const unknown = [...named.keys()].filter(partition => !partitions.includes(partition))
  if (unknown.length === 0) return
  throw new GlynError(
    'INVALID_ARGUMENT',
    `token ${token} names partition ${unknown.join(', ')}; allowed: 1 to ${partitions.length}`,
  )
}

function truncatedError(truncation: Truncation): GlynError {
  const { partition, keptIndex, lostIndex } = truncation
  return new GlynError(
    'HISTORY_TRUNCATED',
    `${describeTruncation(truncation)}, which this subscription has read. What came in their place follows the token ${partition}:${keptIndex}`,
    { details: { partition, keptIndex, lostIndex } },
  )
}

/**
 * A token can be ahead of this node. Throws HISTORY_TRUNCATED if it is also ahead of a freshly queried shared store.
 */
async function checkPositionExists(feed: Feed, partition: number, index: number): Promise<void> {
  const found = await feed.refresh?.().catch((error: unknown) => {
    if (!hasCode(error, 'UNAVAILABLE')) throw error
  })
  const head = found?.get(partition) ?? 0
  if (!found || head >= index) return
  throw new GlynError(
    'HISTORY_TRUNCATED',
    `there is no entry ${partition}:${index}: the store ends at ${partition}:${head}. It has lost events, or the token is of another history. Subscribe from start, now or a token of what is there`,
    { details: { partition, index, head } },
  )
}
