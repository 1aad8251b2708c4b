// A timer that many callers can request. It fires once, at the earliest requested time.
import type { Cancel, Clock } from '../core/clock.ts'

export class Alarm {
  readonly #clock: Pick<Clock, 'now' | 'after'>
  readonly #action: () => void
  #armed: { readonly atMs: number; readonly cancel: Cancel } | undefined

  constructor(clock: Pick<Clock, 'now' | 'after'>, action: () => void) {
    this.#clock = clock
    this.#action = action
  }

  get isArmed(): boolean {
    return this.#armed !== undefined
  }

  /** Runs the action after at most `ms`. An earlier time is kept, so frequent requests cannot postpone the action. */
  within(ms: number): void {
    const atMs = this.#clock.now() + ms
    if (this.#armed !== undefined && this.#armed.atMs <= atMs) return
    this.cancel()
    const cancel = this.#clock.after(ms, () => {
      this.#armed = undefined
      this.#action()
    })
    this.#armed = { atMs, cancel }
  }

  cancel(): void {
    this.#armed?.cancel()
    this.#armed = undefined
  }
}
