// Committed events of all partitions, batch by batch: each partition in order, each event once. A reader of the past has batches of
// its own; one that has come to the end shares those of the live tail.
import type { Clock } from '../core/clock.ts'
import type { AggregateKey } from '../core/command.ts'
import { GlynError, hasCode } from '../core/errors.ts'
import { formatOpen, type PlaceInEntry, parsePlace } from '../core/event-cursor.ts'
import {
  checkEventFilter,
  type RenamedTypes,
  type SubscriptionFilter,
  toStoredFilter,
} from '../core/event-filter.ts'
import { isArchiveFailure } from '../core/history-elsewhere.ts'
import { partitionOf } from '../core/partition-of.ts'
import type { Positions } from '../core/position.ts'
import type { StoredEvent } from '../core/record.ts'
import { formatToken, parseToken } from '../core/token.ts'
import { type Feed, readPage } from '../pubsub/feed.ts'
import { createFeedBatch, type FeedBatch, type FollowedAggregate, isEventOf } from '../pubsub/feed-batch.ts'
import type { LiveTail, TailSeat } from '../pubsub/live-tail.ts'
import { createTurns, type Turns } from '../pubsub/turns.ts'
import { hasPassed } from '../store/ordered-reader.ts'
import { describeTruncation, type Truncation } from '../store/shared-log.ts'
import { createWaker } from '../time/waker.ts'
import { createOrderedPages, type OrderedPages, type OrderSource, type ReadEvents } from './ordered-pages.ts'
import type { Copies, Copy } from './removal/copies.ts'
import type { ExportCheck } from './removal/overlap.ts'

/** Events read at a time from one partition: what takes half a millisecond with all that is made of them. */
const pageEvents = 50
/** A partition whose replicas cannot be read is asked again after this long. */
const retryMs = 500
/** One that has an end gives up when nothing went on for so long for want of a key, or of the archive. */
const lackMsMax = 10_000

export interface FollowInit {
  /** `start`, `now`, a token, or a place within an entry, as batches name it. */
  readonly from: string
  /**
   * `now`: ends when everything is told that was committed, as far as this node knew, when it was called. A token: told are just
   * the events up to it, so that of two subscriptions one begins where the other ends.
   */
  readonly until?: 'now' | (string & {}) | undefined
  readonly filter?: SubscriptionFilter | undefined
  /** Under which names events were written that have another one now. */
  readonly renamed?: RenamedTypes
  /** Holds a filter for each reader while it reads. */
  readonly followed?: Set<SubscriptionFilter> | undefined
  /** Holds each reader that ends somewhere, as an export does, while it reads. */
  readonly copies?: Pick<Copies, 'begin' | 'end'> | undefined
  /** Makes such a reader fail if a deletion beyond `heads` has left it with part of an aggregate. */
  readonly checkExport?: ((heads: Positions) => ExportCheck) | undefined
  readonly signal?: AbortSignal | undefined
  /** The node stops: the iteration ends with SHUTTING_DOWN, because there may be more. */
  readonly closed?: AbortSignal
  readonly partitions: readonly number[]
  /** Left out: no type is grouped. */
  readonly partitionOf?: (aggregate: AggregateKey) => number
  readonly clock: Clock
  /** Shared with other readers of this node. */
  readonly turns?: Turns
  /** Without one, the reader reads the end of the log by itself, too. */
  readonly tail?: LiveTail
  /** All partitions come in their one order. Left out: each is in order by itself. */
  readonly inOrder?: OrderSource | undefined
  /** All members read packed tokens, … */
  readonly isPacked?: () => boolean
  /** … and places between the parts of an event. */
  readonly hasParts?: () => boolean
}

/** Each batch moves the place on, also one that is empty because the filter left nothing of it. */
export interface FollowedFeed extends AsyncGenerator<FeedBatch, void, undefined> {
  /** The token that it begins at. `now` is the moment of the call, whenever somebody begins to read. */
  readonly start: string
}

/**
 * Ends, without an error, when the signal is aborted. Slow readers are waited for: nothing is read ahead of them but one page.
 */
export function followFeed(feed: Feed, init: FollowInit): FollowedFeed {
  const { from, filter, renamed, signal, closed, clock } = init
  const { turns = createTurns(clock), isPacked = () => false, hasParts = () => false } = init
  const followed = followedAggregate(
    filter,
    init.partitionOf ?? (key => partitionOf(key, init.partitions.length)),
  )
  // The events of one aggregate have one order.
  const order = followed === undefined ? init.inOrder : undefined
  const tail = order === undefined ? init.tail : order.tail
  const chosen = (batch: FeedBatch): FeedBatch => {
    const own = followed === undefined ? batch : batch.ofAggregate(followed)
    return filter === undefined ? own : own.select(filter, renamed)
  }
  /** Of the partitions that are read. */
  const own = (positions: Positions): Positions =>
    followed === undefined
      ? positions
      : new Map([[followed.partition, positions.get(followed.partition) ?? 0]])
  // Of the present, and not of the moment when somebody begins to iterate.
  const heads = own(new Map(feed.heads()))
  /** The reader wants no more. */
  const left = new AbortController()
  const isAborted = (): boolean => signal?.aborted === true || left.signal.aborted

  async function* iterate(): AsyncGenerator<FeedBatch, void, undefined> {
    // Not AbortSignal.any: Node keeps such a signal, with all that listens to it, until it is aborted.
    const ending = new AbortController()
    const { signal: ended } = ending
    const end = (): void => ending.abort()
    const sources = [signal, closed, left.signal].filter(one => one !== undefined)
    for (const source of sources) source.addEventListener('abort', end)
    if (sources.some(({ aborted }) => aborted)) end()
    const waker = createWaker(ended, clock)
    let stopAdvance = feed.onAdvance(waker.wake)
    /** How far everything is handed out. Not changed in place: batches keep it. */
    let positions: Positions = new Map()
    let loss: Truncation | undefined
    const stopWatching = feed.onTruncated?.(truncation => {
      if ((positions.get(truncation.partition) ?? 0) <= truncation.keptIndex) return
      loss = truncation
      waker.wake()
    })
    const reading = { ...filter }
    let copy: Copy | undefined
    let ordered: OrderedPages | undefined
    let seat: TailSeat | undefined
    /** Of the batch of the tail that comes next; null: what comes next is in the store. */
    let number: number | null = null
    try {
      if (filter !== undefined) checkEventFilter(filter)
      init.followed?.add(reading)
      let stored = filter && toStoredFilter(filter, renamed ?? new Map())
      const place = from === 'start' || from === 'now' ? undefined : parsePlace(from)
      const open = new Map(place?.open)
      checkPartitions(from, open, init.partitions)
      positions = own(startingPositions(heads, { ...init, from: place?.token ?? from }))
      for (const partition of open.keys()) if (!heads.has(partition)) open.delete(partition)
      const until = endingPositions(heads, init)
      const ends = until && own(until)
      if (ends !== null && followed === undefined) copy = { name: 'an export', filter: reading, ends }
      if (copy !== undefined) await init.copies?.begin(copy, ended)
      const exportCheck = copy && init.checkExport?.(heads)
      let isFarBehind = false
      let lacking: unknown
      const onFailure = (error: unknown): void => {
        if (hasCode(error, 'KEY_UNAVAILABLE') || isArchiveFailure(error)) lacking = error
      }
      const giveWay = async (): Promise<void> => {
        while (turns.isOver() && !isAborted()) await turns.next()
      }
      ordered =
        order === undefined
          ? undefined
          : createOrderedPages(order, {
              ...{ from: place?.token ?? '', signal: ended, giveWay, onFailure },
              read: (partition, range) =>
                feed.read(partition, { ...range, filter: stored }, { signal: ended }),
            })
      let lackingSince: number | undefined

      /** What each partition has behind its place, through its goal. */
      async function* readPartitions(goal: Positions | undefined): AsyncGenerator<ReadEvents> {
        for (const [partition, head] of own(feed.heads())) {
          const afterIndex = positions.get(partition) ?? 0
          if (head < afterIndex) await checkPlace(feed, partition, afterIndex)
          /** Nothing after it is told; a page may hold more than was there when the head was asked for. */
          const endIndex = goal === undefined ? Number.POSITIVE_INFINITY : (goal.get(partition) ?? 0)
          if (Math.min(head, endIndex) <= afterIndex) continue
          await giveWay()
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
          const found: ReturnType<TailSeat['batch']> = seat?.batch(number)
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
        lacking = undefined
        for await (const page of ordered?.pages(positions, goal) ?? readPartitions(goal)) {
          const before = positions
          positions = page.after
          hasRead = true
          exportCheck?.add(page.events)
          const rows = page.events.filter(row => !isSeen(row, open.get(row.partition)))
          for (const [partition, { index }] of open)
            if (index <= (positions.get(partition) ?? 0)) open.delete(partition)
          // A store that finds events by their sequences need not look for the place.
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
          // The reader may have left a part of it.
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
        if (hasRead || lacking === undefined) lackingSince = undefined
        else lackingSince ??= clock.now()
        if (ends !== null && lackingSince !== undefined && clock.now() - lackingSince >= lackMsMax)
          throw lacking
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
    /** By itself a generator that waits would hear of it with the next event. */
    return() {
      left.abort()
      return leave()
    },
  })
}

/** Undefined: events of more than one are wanted. */
function followedAggregate(
  filter: SubscriptionFilter | undefined,
  placeOf: (aggregate: AggregateKey) => number,
): FollowedAggregate | undefined {
  const { aggregateTypes, aggregateId: id, fromSequence = 1 } = filter ?? {}
  // What is wrong with a filter is told to whoever reads.
  const type = aggregateTypes?.[0]
  if (type === undefined || id === undefined) return undefined
  return { type, id, fromSequence, partition: placeOf({ type, id }) }
}

/** Before the place where its entry was cut. */
const isSeen = ({ index, offset, part = 1 }: StoredEvent, cut: PlaceInEntry | undefined): boolean =>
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

/** Null: it goes on for ever. */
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

/** A token can be ahead of what this node knows. Throws HISTORY_TRUNCATED when a shared store, asked now, does not come to it. */
async function checkPlace(feed: Feed, partition: number, index: number): Promise<void> {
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
