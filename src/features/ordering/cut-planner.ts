// Finds the stages of the next cut by reading as a query does: up to closed heads, in the causal order, and without a
// partition that stays unavailable. The global order is therefore the default order of one node, made permanent.

import type { Clock } from '../../core/clock.ts'
import { GlynError, messageOf } from '../../core/errors.ts'
import { unavailableWaitMs } from '../../core/history/causal-order.ts'
import type { Stage } from '../../core/history/event-order.ts'
import type { Positions } from '../../core/history/position.ts'
import type { Log } from '../../core/log.ts'
import { type ClosedHeads, reaches } from '../../pubsub/closed-heads.ts'
import { type Feed, readCommands } from '../../pubsub/feed.ts'
import { type EventPage, requireProgress } from '../../store/event-page.ts'
import { type MergeRange, PartitionMerge } from '../../store/partition-merge.ts'
import { throttledLog } from '../../time/throttled-log.ts'
import { backoffMs, nextTurn, pause, withHardDeadline, within } from '../../time/waiting.ts'
import { CutStages } from './cut-stages.ts'
import type { Unordered } from './health-checks.ts'

/** A cut ends once it has this many reaches, so that it fits into one entry. The next cut continues there. */
const reachesMax = 10_000
const readAhead = { bytesMax: 16 * 1024 * 1024, pageEventsMax: 200 }
const stepLimits = { eventsMax: 1000, readsMax: 16 }
const slowReadMs = 100
/** The time for a read if the cut or the closing has already waited. */
const graceMs = 250
const readBackoff = { backoffMsMin: 50, backoffMsMax: 500 }

export interface CutPlannerNeeds {
  readonly clock: Clock
  readonly log: Log
  readonly feed: Pick<Feed, 'heads' | 'read'>
  readonly pubsub: { readonly closedHeads: Pick<ClosedHeads, 'heads' | 'request' | 'onAdvance' | 'leftOut'> }
}

/** A read outlives the cut that stops waiting for it, so that a partition delays the order only once. */
interface PendingRead {
  readonly afterIndex: number
  readonly arrival: Promise<void>
  readonly leaveOutAtMs: number
  page?: EventPage
}

/** Keeps the waits of one cut from adding up. */
interface Waits {
  /** The partitions with new entries that the merge has not asked for yet. */
  readonly unread: Map<number, MergeRange>
  hasWaited: boolean
}

/** Serves one leadership, whose end aborts the signal. */
export class CutPlanner {
  readonly #needs: CutPlannerNeeds
  readonly #signal: AbortSignal
  readonly #reads = new Map<number, PendingRead>()
  /** The partitions that cuts leave out because they cannot be read, with the wall time at which that began. */
  readonly #leftOut = new Map<number, number>()
  #lastFailure: string | undefined

  constructor(needs: CutPlannerNeeds, signal: AbortSignal) {
    this.#needs = needs
    this.#signal = signal
  }

  unordered(): Unordered | null {
    if (this.#leftOut.size === 0) return null
    const partitions = [...this.#leftOut.keys()].sort((a, b) => a - b)
    return { sinceMs: Math.min(...this.#leftOut.values()), partitions, why: this.#lastFailure }
  }

  /** Returns the stages after these positions. Like the build of a query, the cuts of the history wait for every partition. */
  async plan(
    covered: Positions,
    { isHistory }: { readonly isHistory: boolean },
  ): Promise<{ readonly stages: readonly Stage[]; readonly isComplete: boolean }> {
    const heads = await this.#closeHeads()
    const positions = new Map(covered)
    const merge = new PartitionMerge<EventPage>(readAhead)
    const stages = new CutStages()
    const ranges = (): readonly MergeRange[] =>
      [...heads].map(([partition, throughIndex]) => ({
        partition,
        afterIndex: positions.get(partition) ?? 0,
        throughIndex,
      }))
    const unread = ranges().filter(({ afterIndex, throughIndex }) => afterIndex < throughIndex)
    const waits: Waits = { unread: new Map(unread.map(range => [range.partition, range])), hasWaited: false }
    while (stages.size < reachesMax) {
      const runs = await merge.step(ranges(), {
        ...stepLimits,
        read: (range, limit) =>
          isHistory ? this.#readWithRetries(range, limit) : this.#readInTime(range, limit, waits),
      })
      for (const run of runs) {
        stages.add(run)
        positions.set(run.partition, run.throughIndex)
      }
      if (runs.length === 0 || reaches(positions, heads)) break
      await nextTurn(this.#needs.clock)
    }
    this.#signal.throwIfAborted()
    return { stages: stages.finish(), isComplete: reaches(positions, heads) }
  }

  async #closeHeads(): Promise<Positions> {
    const { clock, feed, pubsub } = this.#needs
    const { closedHeads } = pubsub
    const wanted = feed.heads()
    const { promise, resolve } = Promise.withResolvers<Positions>()
    const check = (): void => {
      if (reaches(closedHeads.heads(), wanted)) resolve(closedHeads.heads())
    }
    const stopListening = closedHeads.onAdvance(check)
    closedHeads.request()
    check()
    return await withHardDeadline(clock, 2 * unavailableWaitMs, () => promise, {
      late: () => new GlynError('TIMEOUT', 'the leaders have not reported the ends of their partitions'),
      outer: this.#signal,
    }).finally(stopListening)
  }

  /** Starts a read, unless it is pending. */
  #readOf(range: MergeRange, limit: number, waits: Waits): PendingRead {
    const { clock, pubsub } = this.#needs
    waits.unread.delete(range.partition)
    const earlier = this.#reads.get(range.partition)
    if (earlier?.afterIndex === range.afterIndex) return earlier
    const wasAwaited = waits.hasWaited || pubsub.closedHeads.leftOut().includes(range.partition)
    const read: PendingRead = {
      afterIndex: range.afterIndex,
      leaveOutAtMs: clock.now() + (wasAwaited ? graceMs : unavailableWaitMs),
      arrival: this.#readWithRetries(range, limit).then(
        page => {
          read.page = page
        },
        // This read may never be awaited. `plan` reports the end of the leadership.
        (error: unknown) => {
          if (!this.#signal.aborted) throw error
        },
      ),
    }
    this.#reads.set(range.partition, read)
    return read
  }

  async #readInTime(range: MergeRange, limit: number, waits: Waits): Promise<EventPage | undefined> {
    const { clock } = this.#needs
    const { partition } = range
    const read = this.#readOf(range, limit, waits)
    const leftMs = Math.ceil(read.leaveOutAtMs - clock.now())
    if (leftMs > 0) {
      // The partitions that queue behind a slow read may be unavailable too, so their time must run meanwhile.
      const cancel = clock.after(slowReadMs, () => {
        for (const other of waits.unread.values()) this.#readOf(other, limit, waits)
      })
      await within(clock, leftMs, read.arrival).finally(cancel)
      waits.hasWaited ||= read.page === undefined && leftMs > unavailableWaitMs / 2
    }
    const { page } = read
    if (page === undefined) this.#leftOut.set(partition, this.#leftOut.get(partition) ?? clock.wallTime())
    else {
      this.#reads.delete(partition)
      this.#leftOut.delete(partition)
    }
    return page
  }

  /** Rejects only when the leadership ends. */
  async #readWithRetries({ partition, afterIndex }: MergeRange, limit: number): Promise<EventPage> {
    const { clock, log, feed } = this.#needs
    const signal = this.#signal
    for (let attempt = 1; ; attempt += 1) {
      signal.throwIfAborted()
      try {
        const page = await readCommands(feed, partition, { afterIndex, limit }, { signal })
        return requireProgress(page, { partition, afterIndex })
      } catch (error) {
        this.#lastFailure = messageOf(error)
        const text = `global order: the events of partition ${partition} cannot be read, so they are not ordered yet`
        if (attempt > 3) throttledLog(log, clock, text).warn({ partition }, `${text}: ${this.#lastFailure}`)
        await pause(clock, backoffMs(attempt, readBackoff), signal)
      }
    }
  }
}
