// Limits how often a looping `correlate` stalls a node. The watchdog refuses only the repeat of a stopped call, but a page
// has hundreds of other events. Those wait instead of being parked, because the loop may not concern them.
import { LRUCache } from 'lru-cache'
import type { Clock } from '../../core/clock.ts'
import { type StoppedDetails, wasStopped } from '../../core/code/watched-calls.ts'
import type { GlynError } from '../../core/errors.ts'
import { eventIdOf, type StoredEvent } from '../../core/events/record.ts'
import { backoffAfterStop } from '../../time/long-calls.ts'
import { Postponed } from '../reactions/concurrent/lane-turn.ts'

const stoppedIdsMax = 1000

/** The stops of one version of a `correlate` on one node. The first stop causes no backoff. */
export class CorrelateStops {
  readonly #clock: Pick<Clock, 'now'>
  /** The watchdog refuses these events at once, so their further attempts need not wait. */
  readonly #stoppedIds = new LRUCache<string, true>({ max: stoppedIdsMax })
  /** The backoffs since `correlate` last returned. */
  #backoffs = 0
  #backoff: { readonly untilMs: number; readonly reason: string } | undefined

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock
  }

  /** Returns the error with which the row must wait, or undefined if `correlate` may be called. */
  postponement(row: StoredEvent): Postponed | undefined {
    if (this.#backoff === undefined || this.#clock.now() >= this.#backoff.untilMs) return undefined
    if (this.#stoppedIds.has(eventIdOf(row))) return undefined
    return new Postponed(`it waits for a backoff, because ${this.#backoff.reason}`)
  }

  returned(): void {
    this.#backoffs = 0
  }

  failed(row: StoredEvent, error: unknown): void {
    if (!wasStopped(error) || this.#stoppedIds.has(eventIdOf(row))) return
    this.#stoppedIds.set(eventIdOf(row), true)
    if (this.#stoppedIds.size === 1) return
    const { message, details } = error as GlynError
    const backoffMs = backoffAfterStop((details as StoppedDetails).stoppedAfterMs, this.#backoffs)
    this.#backoff = { untilMs: this.#clock.now() + backoffMs, reason: message }
    this.#backoffs += 1
  }
}
