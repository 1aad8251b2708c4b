// Merges the partitions of a feed for one stream or for the cuts, and leaves out a partition that stays unreadable.
import type { LRUCache } from 'lru-cache'
import type { Clock } from '../core/clock.ts'
import type { SubscriptionFilter } from '../core/events/event-filter.ts'
import { remainingWaitMs, renewedWaitMs, unavailableWaitMs } from '../core/history/causal-order.ts'
import type { Positions } from '../core/history/position.ts'
import type { EventPage } from '../store/event-page.ts'
import { type MergedRun, type MergeRange, PartitionMerge } from '../store/partition-merge.ts'
import { liveEntriesMax } from '../time/read-budget.ts'
import type { Turns } from '../time/turns.ts'
import { within } from '../time/waiting.ts'
import type { ClosedHeads } from './closed-heads.ts'
import { type Feed, readPage } from './feed.ts'

/** Reading a page takes about a millisecond. */
const pageEventsMax = 100
const readsMax = 32
/** The delay before a failed read is repeated. A read also gets this long if the stream has already waited. */
const retryMs = 250

export interface MergeRequest {
  readonly filter?: SubscriptionFilter | undefined
  /** The replicas check the hashes up to these positions. */
  readonly verifiesThrough?: Positions | undefined
  readonly eventsMax: number
  /** A live tail does not wait for the read budget, even if it lags. */
  readonly isTail?: boolean
  /** If true, no partition is ever left out. */
  readonly waitsForAll?: boolean
  /** Once a read has taken this long, all queued reads start. They may be unavailable too, so their time must run meanwhile. */
  readonly slowReadMs?: number | undefined
  /** Called while a read keeps failing. If it throws, so does the step. */
  readonly onFailure?: (error: unknown, forMs: number, partition: number) => void
  readonly signal: AbortSignal
}

export interface Merged {
  /** Empty also if the step was interrupted. The caller can then ask again at once. */
  readonly runs: readonly MergedRun<EventPage>[]
  readonly hasLeftOut: boolean
}

export interface MergedReaderNeeds {
  readonly feed: Pick<Feed, 'read' | 'heads'>
  readonly closedHeads: Pick<ClosedHeads, 'leftOut'>
  readonly clock: Clock
  readonly turns: Pick<Turns, 'isOver' | 'next' | 'nextOldPage'>
  /** Since when a position has been unreadable. Readers share it, because a stream changes between them. */
  readonly outages: LRUCache<string, number>
}

/** A read outlives the step that gives up on it, so a slow partition still advances. */
interface PendingRead {
  readonly afterIndex: number
  readonly sinceMs: number
  readonly leaveOutAtMs: number
  readonly cancel: AbortController
  lastError?: unknown
  isLeftOut?: true
  /** True once an event has been about to overtake the partition. */
  isOvertaken?: true
  state:
    | { readonly type: 'due'; readonly atMs: number }
    | { readonly type: 'running'; readonly ended: Promise<void> }
    | { readonly type: 'done'; readonly page: EventPage }
    | { readonly type: 'broken'; readonly error: unknown }
}

interface Step {
  readonly request: MergeRequest
  readonly interruption: PromiseWithResolvers<void>
  isInterrupted: boolean
  hasWaited: boolean
  hasLeftOut: boolean
}

const nameOf = ({ partition, afterIndex }: MergeRange): string => `${partition}:${afterIndex}`
const isOld = ({ afterIndex, throughIndex }: MergeRange, { isTail }: MergeRequest): boolean =>
  isTail !== true && throughIndex - afterIndex > liveEntriesMax

export class MergedReader {
  readonly #needs: MergedReaderNeeds
  readonly #limits = { bytesMax: 0, pageEventsMax }
  readonly #merge = new PartitionMerge<EventPage>(this.#limits)
  readonly #pending = new Map<number, PendingRead>()
  #step: Step | undefined

  constructor(needs: MergedReaderNeeds) {
    this.#needs = needs
  }

  /** Sets the size of the read-ahead. Shrinking discards it, and so waits until the size has halved. */
  resize(bytesMax: number): void {
    const hasHalved = 2 * bytesMax < this.#limits.bytesMax
    if (hasHalved) this.#merge.forget()
    if (hasHalved || bytesMax > this.#limits.bytesMax) this.#limits.bytesMax = bytesMax
  }

  /** Returns the partitions that a step has continued without, and whose page no step has taken since. */
  leftOut(): readonly number[] {
    return [...this.#pending].flatMap(([partition, read]) => (read.isLeftOut ? [partition] : []))
  }

  close(): void {
    this.#interrupt()
    for (const { cancel } of this.#pending.values()) cancel.abort()
  }

  async step(ranges: readonly MergeRange[], request: MergeRequest): Promise<Merged> {
    const { clock, turns } = this.#needs
    const { signal, eventsMax, slowReadMs } = request
    const slow =
      slowReadMs === undefined ? undefined : { afterMs: slowReadMs, ...Promise.withResolvers<void>() }
    const interruption = Promise.withResolvers<void>()
    const step = { request, interruption, isInterrupted: signal.aborted, hasWaited: false, hasLeftOut: false }
    const read = async (range: MergeRange, limit: number): Promise<EventPage | undefined> => {
      const cancel = slow && clock.after(slow.afterMs, slow.resolve)
      try {
        return await this.#read(range, limit, step)
      } catch (error) {
        this.#interrupt()
        throw error
      } finally {
        cancel?.()
      }
    }
    this.#step = step
    signal.addEventListener('abort', this.#interrupt)
    try {
      // Delivering events that were read ahead takes time too.
      if (ranges.some(range => isOld(range, request))) await turns.nextOldPage()
      else if (turns.isOver()) await turns.next()
      const runs = await this.#merge.step(ranges, { eventsMax, readsMax, unlimited: slow?.promise, read })
      if (step.hasLeftOut && runs.some(run => run.events.length > 0) && this.#renewWaits()) this.#interrupt()
      return step.isInterrupted ? { runs: [], hasLeftOut: false } : { runs, hasLeftOut: step.hasLeftOut }
    } finally {
      this.#step = undefined
      signal.removeEventListener('abort', this.#interrupt)
    }
  }

  /** Returns whether any partition is awaited again. Its read starts anew, because one from the outage may last long. */
  #renewWaits(): boolean {
    const { clock, closedHeads } = this.#needs
    const nowMs = clock.now()
    const leftOutAtMs = Math.max(...this.#pending.values().map(read => read.leaveOutAtMs))
    const waitMs = renewedWaitMs(nowMs - leftOutAtMs, retryMs)
    let hasRenewed = false
    for (const [partition, read] of this.#pending) {
      if (read.isOvertaken) continue
      read.isOvertaken = true
      if (waitMs === 0 || closedHeads.leftOut().includes(partition)) continue
      hasRenewed = true
      read.cancel.abort()
      const state = { type: 'due', atMs: nowMs } as const
      this.#pending.set(partition, {
        ...read,
        leaveOutAtMs: nowMs + waitMs,
        cancel: new AbortController(),
        state,
      })
    }
    return hasRenewed
  }

  readonly #interrupt = (): void => {
    if (this.#step === undefined) return
    this.#step.isInterrupted = true
    this.#step.interruption.resolve()
  }

  /** Returns undefined if the partition is left out, or the step is interrupted. */
  async #read(range: MergeRange, limit: number, step: Step): Promise<EventPage | undefined> {
    const { clock, turns, outages } = this.#needs
    const { request, interruption } = step
    let read = this.#pending.get(range.partition)
    if (read?.afterIndex !== range.afterIndex) {
      read?.cancel.abort()
      this.#pending.delete(range.partition)
      if (isOld(range, request) && !step.isInterrupted) await turns.nextOldPage()
      else while (turns.isOver() && !step.isInterrupted) await turns.next()
      if (step.isInterrupted) return undefined
      read = this.#begin(range, step)
    }
    for (let hasWaited = false; !step.isInterrupted; hasWaited = true) {
      if (read.state.type === 'due' && read.state.atMs <= clock.now())
        this.#attempt(read, range, limit, request)
      const { state, lastError, sinceMs } = read
      if (state.type === 'broken') throw state.error
      if (state.type === 'done') {
        this.#pending.delete(range.partition)
        return state.page
      }
      if (hasWaited || lastError !== undefined)
        outages.set(nameOf(range), outages.get(nameOf(range)) ?? sinceMs)
      if (lastError !== undefined) request.onFailure?.(lastError, clock.now() - sinceMs, range.partition)
      const leftMs = request.waitsForAll === true ? retryMs : read.leaveOutAtMs - clock.now()
      if (leftMs <= 0) {
        read.isLeftOut = true
        step.hasLeftOut = true
        step.hasWaited ||= hasWaited
        break
      }
      const ended = state.type === 'running' ? [state.ended] : []
      await within(
        clock,
        Math.min(Math.ceil(leftMs), retryMs),
        Promise.race([...ended, interruption.promise]),
      )
    }
    return undefined
  }

  #begin(range: MergeRange, { hasWaited }: Step): PendingRead {
    const { clock, closedHeads, outages } = this.#needs
    const nowMs = clock.now()
    const wasAwaited = hasWaited || closedHeads.leftOut().includes(range.partition)
    const waitedMs = wasAwaited ? unavailableWaitMs : nowMs - (outages.get(nameOf(range)) ?? nowMs)
    const read: PendingRead = {
      afterIndex: range.afterIndex,
      sinceMs: nowMs,
      leaveOutAtMs: nowMs + remainingWaitMs(waitedMs, retryMs),
      cancel: new AbortController(),
      state: { type: 'due', atMs: nowMs },
    }
    this.#pending.set(range.partition, read)
    return read
  }

  #attempt(read: PendingRead, range: MergeRange, limit: number, request: MergeRequest): void {
    const { feed, clock, outages } = this.#needs
    const { partition, afterIndex } = range
    const verifiesThrough = request.verifiesThrough?.get(partition)
    const wanted = { partition, afterIndex, limit, filter: request.filter, verifiesThrough }
    const ended = readPage(feed, { ...wanted, signal: read.cancel.signal }, error => {
      read.lastError = error
    }).then(
      page => {
        const isDone = page !== undefined && page.throughIndex > afterIndex
        if (isDone) outages.delete(nameOf(range))
        read.state = isDone ? { type: 'done', page } : { type: 'due', atMs: clock.now() + retryMs }
      },
      (error: unknown) => {
        read.state = { type: 'broken', error }
      },
    )
    read.state = { type: 'running', ended }
  }
}
