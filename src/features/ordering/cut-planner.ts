// Finds the stages of the next cut with the reader of streams: up to closed heads, in the causal order, and without a
// partition that stays unavailable. The global order is therefore the default order of one node, made permanent.

import { LRUCache } from 'lru-cache'
import type { Clock } from '../../core/clock.ts'
import { GlynError, messageOf } from '../../core/errors.ts'
import { unavailableWaitMs } from '../../core/history/causal-order.ts'
import type { Stage } from '../../core/history/event-order.ts'
import type { Positions } from '../../core/history/position.ts'
import type { Log } from '../../core/log.ts'
import { type ClosedHeads, reaches } from '../../pubsub/closed-heads.ts'
import type { Feed } from '../../pubsub/feed.ts'
import { MergedReader, type MergeRequest } from '../../pubsub/merged-reader.ts'
import { requireProgress } from '../../store/event-page.ts'
import { throttledLog } from '../../time/throttled-log.ts'
import { nextTurn, withHardDeadline } from '../../time/waiting.ts'
import { CutStages } from './cut-stages.ts'
import type { Unordered } from './health-checks.ts'

/** A cut ends once it has this many reaches, so that it fits into one entry. The next cut continues there. */
const reachesMax = 10_000
const readAheadBytesMax = 16 * 1024 * 1024
const stepEventsMax = 1000
const slowReadMs = 100
const outagesMax = 1024
/** A read that has failed for a shorter time is not logged. */
const quietMs = 500

export interface CutPlannerNeeds {
  readonly clock: Clock
  readonly log: Log
  readonly feed: Pick<Feed, 'heads' | 'read'>
  readonly pubsub: { readonly closedHeads: Pick<ClosedHeads, 'heads' | 'request' | 'onAdvance' | 'leftOut'> }
}

/** Serves one leadership, whose end aborts the signal. */
export class CutPlanner {
  readonly #needs: CutPlannerNeeds
  readonly #signal: AbortSignal
  readonly #reader: MergedReader
  /** The partitions that cuts leave out because they cannot be read, with the wall time at which that began. */
  #leftOut = new Map<number, number>()
  #lastFailure: string | undefined

  constructor(needs: CutPlannerNeeds, signal: AbortSignal) {
    this.#needs = needs
    this.#signal = signal
    const { clock, feed, pubsub } = needs
    const next = (): Promise<void> => nextTurn(clock)
    // No caller could act on a permanent error, so every failure is retried.
    const read: Feed['read'] = async (partition, range, options) => {
      try {
        return requireProgress(await feed.read(partition, range, options), { partition, ...range })
      } catch (error) {
        throw new GlynError('UNAVAILABLE', messageOf(error), { cause: error })
      }
    }
    this.#reader = new MergedReader({
      clock,
      feed: { heads: () => feed.heads(), read },
      closedHeads: { leftOut: () => pubsub.closedHeads.leftOut() },
      // Commands wait for cuts, so the planner does not queue behind streams. It yields between its steps.
      turns: { isOver: () => false, next, nextOldPage: next },
      outages: new LRUCache({ max: outagesMax }),
    })
    signal.addEventListener('abort', () => this.#reader.close(), { once: true })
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
    const { clock } = this.#needs
    const heads = await this.#closeHeads()
    const positions = new Map(covered)
    const stages = new CutStages()
    const request: MergeRequest = {
      eventsMax: stepEventsMax,
      isTail: true,
      waitsForAll: isHistory,
      slowReadMs: isHistory ? undefined : slowReadMs,
      onFailure: (...failure) => this.#report(...failure),
      signal: this.#signal,
    }
    this.#reader.resize(readAheadBytesMax)
    while (stages.size < reachesMax) {
      const ranges = [...heads].map(([partition, throughIndex]) => ({
        partition,
        afterIndex: positions.get(partition) ?? 0,
        throughIndex,
      }))
      const { runs, hasLeftOut } = await this.#reader.step(ranges, request)
      this.#signal.throwIfAborted()
      this.#leftOut = new Map(
        this.#reader.leftOut().map(one => [one, this.#leftOut.get(one) ?? clock.wallTime()]),
      )
      for (const run of runs) {
        stages.add(run)
        positions.set(run.partition, run.throughIndex)
      }
      if ((hasLeftOut && runs.length === 0) || reaches(positions, heads)) break
      await nextTurn(clock)
    }
    // An idle planner keeps no events in memory, where an erasure would miss them.
    this.#reader.resize(0)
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

  #report(error: unknown, forMs: number, partition: number): void {
    const { clock, log } = this.#needs
    this.#lastFailure = messageOf(error)
    const text = `global order: the events of partition ${partition} cannot be read, so they are not ordered yet`
    if (forMs >= quietMs) throttledLog(log, clock, text).warn({ partition }, `${text}: ${this.#lastFailure}`)
  }
}
