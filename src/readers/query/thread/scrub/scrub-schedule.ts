// Decides when a runner scrubs its read model. Erasures that arrive close together share a pass.
import type { Cancel, Clock } from '../../../../core/clock.ts'
import type { Scrubber, ScrubPass } from './scrubber.ts'

/** The erasure notices of a subject's other aggregates arrive within this time. */
const collectMs = 2000
/** The minimum interval between the starts of two passes. */
const intervalMs = 20_000
/** Questions and events wait for a step, and then have the thread for half as long. */
const stepMs = 50
const blockedRetryMs = 500
/** A statement of `glyn-node sql` ends sooner, so it is never reported. */
const blockedStepsMax = 30

export interface ScrubScheduleInit extends Pick<Clock, 'now' | 'after'> {
  /** Returns undefined if the read model is closed. Otherwise no transaction may be open. */
  scrubber(): Scrubber | undefined
  /** The work is retried. */
  onFailed(error: unknown): void
}

export class ScrubSchedule {
  readonly #init: ScrubScheduleInit
  /** Defined while a step is scheduled. */
  #cancel: Cancel | undefined
  #running: { readonly scrubber: Scrubber; readonly pass: ScrubPass } | undefined
  #passBeganMs = Number.NEGATIVE_INFINITY
  #stepEndsMs = 0
  #blockedSteps = 0

  constructor(init: ScrubScheduleInit) {
    this.#init = init
  }

  /** Call this whenever the read model was opened. */
  follow(scrubber: Scrubber): void {
    scrubber.onDue = () => this.#schedulePass()
    if (scrubber.isDue) this.#schedulePass()
  }

  stop(): void {
    this.#cancel?.()
  }

  #schedulePass(): void {
    this.#scheduleStep(Math.max(collectMs, this.#passBeganMs + intervalMs - this.#init.now()))
  }

  #scheduleStep(delayMs: number): void {
    this.#cancel ??= this.#init.after(Math.ceil(delayMs), () => this.#step())
  }

  #step(): void {
    const { now, onFailed } = this.#init
    this.#cancel = undefined
    const scrubber = this.#init.scrubber()
    if (scrubber?.isDue !== true) return
    if (this.#running?.scrubber !== scrubber) {
      this.#running = { scrubber, pass: scrubber.pass(() => now() >= this.#stepEndsMs) }
      this.#passBeganMs = now()
    }
    this.#stepEndsMs = now() + stepMs
    try {
      const { done, value } = this.#running.pass.next()
      this.#blockedSteps = value === 'blocked' ? this.#blockedSteps + 1 : 0
      if (this.#blockedSteps === blockedStepsMax)
        onFailed(new Error('another program keeps a transaction open on its file; close that program'))
      if (done !== true) {
        this.#scheduleStep(value === 'blocked' ? blockedRetryMs : stepMs / 2)
        return
      }
    } catch (error) {
      onFailed(error)
    }
    this.#running = undefined
    if (scrubber.isDue) this.#schedulePass()
  }
}
