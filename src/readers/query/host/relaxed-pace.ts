// Lengthens the interval between the batches of a query while events keep arriving and no question is asked.
//
// Waking a query's thread and committing a transaction cost far more than handling an event. A query that nobody reads
// therefore collects more events per batch. It catches up before it answers the next question.
import type { Clock } from '../../../core/clock.ts'

/** The interval is not lengthened for this long after a question. */
const askedWithinMs = 1000
/** The interval aims at this many entries per batch, so that the next question has little to wait for. */
const entriesWanted = 512

export class RelaxedPace {
  readonly #clock: Clock
  readonly #intervalMsMax: number
  #intervalMs = 0
  #askedAtMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock, intervalMsMax: number) {
    this.#clock = clock
    this.#intervalMsMax = intervalMsMax
  }

  /** The minimum interval before the next batch. It is 0 unless the pace is relaxed. */
  get intervalMs(): number {
    return this.#intervalMs
  }

  /**
   * Records a batch of `entries` that followed the previous one after `elapsedMs`. The interval at most doubles per
   * batch. A pause in the stream of events restores the normal pace, `paceMs`.
   */
  sent(entries: number, elapsedMs: number, paceMs: number): void {
    const isSteady = elapsedMs <= 2 * Math.max(paceMs, this.#intervalMs)
    const isUnread = this.#clock.now() - this.#askedAtMs >= askedWithinMs
    const wantedMs = Math.min(elapsedMs * Math.min(2, entriesWanted / entries), this.#intervalMsMax)
    this.#intervalMs = isSteady && isUnread && wantedMs > paceMs ? wantedMs : 0
  }

  /** Records a question, which restores the normal pace. Returns whether the pace was relaxed. */
  asked(): boolean {
    const wasRelaxed = this.#intervalMs > 0
    this.#askedAtMs = this.#clock.now()
    this.#intervalMs = 0
    return wasRelaxed
  }
}
