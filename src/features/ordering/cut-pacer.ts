// Decides when the next cut is due: soon while a reader waits for cuts, rarely otherwise, and with backoff after failures.
import type { Cancel, Clock } from '../../core/clock.ts'
import { backoffMs } from '../../time/waiting.ts'

/** The interval between cuts while a reader waits for them. */
const awaitedPaceMs = 50
/** The interval otherwise. Cuts stay in the log permanently, and later readers need no finer order. */
const idlePaceMs = 1000
/** An active reader announces itself at least this often. */
const awaitedMs = 5000
const failureBackoff = { backoffMsMin: awaitedPaceMs, backoffMsMax: 5000 }

export class CutPacer {
  readonly #clock: Clock
  readonly #poll: () => void
  /** The start of the last write. After a failure, it is moved forward to back off. */
  #pauseFromMs = Number.NEGATIVE_INFINITY
  #awaitedUntilMs = Number.NEGATIVE_INFINITY
  #failures = 0
  #timer: { readonly atMs: number; readonly cancel: Cancel } | undefined

  constructor(clock: Clock, poll: () => void) {
    this.#clock = clock
    this.#poll = poll
  }

  /** Switches to the fast pace for the next `awaitedMs`. */
  markAwaited(): void {
    this.#awaitedUntilMs = this.#clock.now() + awaitedMs
  }

  /** Returns the earliest time for the next cut. */
  dueMs(nowMs: number): number {
    return this.#pauseFromMs + (nowMs < this.#awaitedUntilMs ? awaitedPaceMs : idlePaceMs)
  }

  isPollScheduledBy(atMs: number): boolean {
    return this.#timer !== undefined && this.#timer.atMs <= atMs
  }

  /** Schedules a poll, unless an earlier one is pending. */
  schedulePoll(atMs: number): void {
    if (this.isPollScheduledBy(atMs)) return
    this.#timer?.cancel()
    const cancel = this.#clock.after(Math.ceil(atMs - this.#clock.now()), () => {
      this.#timer = undefined
      this.#poll()
    })
    this.#timer = { atMs, cancel }
  }

  /** Schedules a poll for the earliest time at which the last write may be followed by another. */
  scheduleNextPoll(): void {
    this.schedulePoll(this.#pauseFromMs + awaitedPaceMs)
  }

  writeStarted(): void {
    this.#pauseFromMs = this.#clock.now()
  }

  writeSucceeded(): void {
    this.#failures = 0
  }

  /** Backs off, and returns the number of consecutive failures. */
  writeFailed(): number {
    this.#failures += 1
    this.#pauseFromMs = this.#clock.now() + backoffMs(this.#failures, failureBackoff)
    return this.#failures
  }

  stop(): void {
    this.#timer?.cancel()
  }
}
