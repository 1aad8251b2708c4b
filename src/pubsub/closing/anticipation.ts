// Whether readers are likely to wait for the next entries, so that extra messages are worth their cost.
import type { Clock } from '../../core/clock.ts'

/** A write and its read need up to three rounds. Under load, one question would otherwise cause hundreds. */
const usesMax = 8

export class Anticipation {
  readonly #clock: Pick<Clock, 'now'>
  #untilMs = Number.NEGATIVE_INFINITY
  #uses = 0

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock
  }

  get isActive(): boolean {
    return this.#uses < usesMax && this.#clock.now() < this.#untilMs
  }

  renew(forMs: number): void {
    this.#uses = 0
    this.#untilMs = Math.max(this.#untilMs, this.#clock.now() + forMs)
  }

  /** Counts one round, or one request for a commit. */
  use(): void {
    this.#uses += 1
  }
}
