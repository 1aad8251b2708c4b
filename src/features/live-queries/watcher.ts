// One caller of `watch`. It receives the results of a shared run, and decides which of them its reader gets.
import { LatestAnswer, type TimedAnswer } from '../../api/watch-api.ts'
import type { Clock } from '../../core/clock.ts'
import type { Positions } from '../../core/position.ts'
import { Alarm } from '../../time/alarm.ts'
import { watchLimits } from './watch-limits.ts'

export interface RunResult extends TimedAnswer {
  readonly positions: Positions
  /** The answer was computed at this time or later. */
  readonly startedMs: number
}

export class Watcher {
  readonly mailbox = new LatestAnswer()
  /** An answer may depend on the clock, so a run that started earlier is too old, even if no event has arrived. */
  readonly wantedSinceMs: number
  readonly #clock: Clock
  readonly #after: Positions
  readonly #tokenAlarm: Alarm
  /** The newest result. It may still be waiting for `#tokenAlarm`. */
  #result: RunResult | undefined
  #tokenDueMs = Number.NEGATIVE_INFINITY
  #hasFailed = false

  /** The reader gets no result that is older than `after`. */
  constructor(clock: Clock, after: Positions) {
    this.wantedSinceMs = clock.now() - watchLimits.firstAnswerAgeMsMax
    this.#clock = clock
    this.#after = after
    this.#tokenAlarm = new Alarm(clock, () => this.#deliverToken())
  }

  /** Whether the reader is still owed its first answer, or a newer token. */
  isBehind(): boolean {
    const { newest } = this.mailbox
    return !this.#hasFailed && (newest === undefined || newest.token !== this.#result?.token)
  }

  /** Returns a position of `after` that the results have not reached, or undefined if there is none or no result yet. */
  missingPosition(): string | undefined {
    const reached = this.#result?.positions
    if (reached === undefined) return undefined
    const missing = [...this.#after].find(([partition, index]) => (reached.get(partition) ?? 0) < index)
    return missing?.join(':')
  }

  offer(result: RunResult): void {
    if (this.#hasFailed || result.startedMs < this.wantedSinceMs) return
    this.#result = result
    const { newest } = this.mailbox
    if (newest === undefined && this.missingPosition() !== undefined) return
    if (result.json !== newest?.json) {
      this.#tokenAlarm.cancel()
      this.mailbox.put(result)
    } else if (result.token !== newest.token) {
      const waitMs = this.#tokenDueMs - this.#clock.now()
      if (waitMs > 0) this.#tokenAlarm.within(Math.ceil(waitMs))
      else this.#deliverToken()
    }
  }

  fail(error: unknown): void {
    this.#hasFailed = true
    this.#tokenAlarm.cancel()
    this.mailbox.fail(error)
  }

  close(): void {
    this.#tokenAlarm.cancel()
    this.mailbox.close()
  }

  #deliverToken(): void {
    this.#tokenAlarm.cancel()
    this.#tokenDueMs = this.#clock.now() + watchLimits.tokenIntervalMs
    if (this.#result !== undefined) this.mailbox.put(this.#result)
  }
}
