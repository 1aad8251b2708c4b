// Decides when a small batch of commands waits for the previous one, as in Nagle's algorithm. A client splits its commands
// among the leaders, so under load its batches shrink, and each costs the cluster a request, frames and fsyncs. Waiting
// helps only if the node is busy. If distance or a slow disk causes the latency, batches must overlap instead.
import type { Clock } from '../core/clock.ts'

/** A batch stops delaying later commands when it has taken this long, or this many times the usual latency. */
const waitMsMax = 25
const overdueFactor = 3
/** A batch of this size is worth a request at once. */
const fullCommands = 16
/** A node counts as busy while its usual latency exceeds its lowest by this factor. */
const busyFactor = 2
/** The weight of a new latency in the average. */
const smoothing = 1 / 16
/** The lowest latency rises by this factor with each batch, so that it follows a lasting change of the network. */
const ageing = 1.001

/** There is one for each node. */
export class BatchPace {
  readonly #clock: Pick<Clock, 'now'>
  /** The last batch, while it is unanswered. */
  #last: { readonly sentAtMs: number } | undefined
  #usualMs = 0
  #lowestMs = Number.POSITIVE_INFINITY

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock
  }

  /** Records that a batch was sent. The returned function records its end. */
  sent(): (end: { readonly isAnswered: boolean }) => void {
    const batch = { sentAtMs: this.#clock.now() }
    this.#last = batch
    return ({ isAnswered }) => {
      if (this.#last === batch) this.#last = undefined
      if (!isAnswered) return
      const ms = this.#clock.now() - batch.sentAtMs
      this.#usualMs += smoothing * (ms - this.#usualMs)
      this.#lowestMs = Math.min(ms, this.#lowestMs * ageing)
    }
  }

  /** Returns how long this many commands should wait, unless a batch ends sooner. */
  waitMs(commands: number): number {
    const isBusy = this.#usualMs > busyFactor * this.#lowestMs
    if (this.#last === undefined || commands >= fullCommands || !isBusy) return 0
    const overdueAtMs = this.#last.sentAtMs + Math.min(waitMsMax, overdueFactor * this.#usualMs)
    return Math.max(0, overdueAtMs - this.#clock.now())
  }
}
