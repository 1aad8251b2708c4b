// Decides when a runner scrubs its read model. Erasures that arrive close together share a pass.
import type { Cancel, Clock } from '../../../../core/clock.ts'
import { messageOf } from '../../../../core/errors.ts'
import type { ScrubState } from '../../query.ts'
import type { Scrubber, ScrubPass } from './scrubber.ts'

/** The erasure notices of a subject's other aggregates arrive within this time. */
const collectMs = 2000
/** The minimum interval between the starts of two passes. */
const intervalMs = 20_000
/**
 * The time for a step's own work. It starts after the checkpoint and the read of the free list, which could use all of it.
 * Questions and events wait for a step, and then have the thread for half as long.
 */
const stepMs = 50
const blockedRetryMs = 500
/** A statement of `glyn-node sql` ends sooner, so it is never reported. */
const blockedStepsMax = 30
/** An erasure is overdue if no pass has covered it within this time, which is twice what the manual promises. */
const overdueMs = 120_000

export interface ScrubScheduleInit extends Pick<Clock, 'now' | 'after'> {
  /** Returns undefined if the read model is closed. Otherwise no transaction may be open. */
  scrubber(): Scrubber | undefined
  /** The work is retried: after a failed self-test at the next start, and otherwise soon. */
  onFailed(error: unknown): void
  /** Whether the query can receive personal data. */
  readonly readsSubjects: boolean
  /** Called when the state has changed. At first, nothing is overdue and no table is named. */
  onState(state: ScrubState): void
}

export class ScrubSchedule {
  readonly #init: ScrubScheduleInit
  /** Defined while a step is scheduled. */
  #cancel: Cancel | undefined
  #running: { readonly scrubber: Scrubber; readonly pass: ScrubPass } | undefined
  #passBeganMs = Number.NEGATIVE_INFINITY
  #stepEndsMs: number | undefined
  /** The time since which an erasure has waited. Undefined if no pass is due. */
  #dueSinceMs: number | undefined
  /** Why the last pass has failed, or this one is blocked. */
  #obstacle: string | undefined
  #state: ScrubState = { isOverdue: false, tables: [] }
  #blockedSteps = 0

  constructor(init: ScrubScheduleInit) {
    this.#init = init
  }

  /** Call this whenever the read model was opened. */
  follow(scrubber: Scrubber): void {
    scrubber.onDue = () => this.#schedulePass()
    this.#dueSinceMs = undefined
    if (scrubber.isDue) this.#schedulePass()
    if (this.#init.readsSubjects) this.#reportTables(scrubber)
    else this.#report([])
  }

  get isInPass(): boolean {
    return this.#running !== undefined
  }

  /** Whether the last step has found another connection reading. */
  get isBlocked(): boolean {
    return this.#blockedSteps > 0
  }

  stop(): void {
    this.#cancel?.()
  }

  #report(tables = this.#state.tables): void {
    const isOverdue = this.#dueSinceMs !== undefined && this.#init.now() - this.#dueSinceMs >= overdueMs
    const state = { isOverdue, obstacle: isOverdue ? this.#obstacle : undefined, tables }
    if (JSON.stringify(state) === JSON.stringify(this.#state)) return
    this.#state = state
    this.#init.onState(state)
  }

  #reportTables(scrubber: Scrubber): void {
    const { distrust } = scrubber
    if (distrust !== undefined) this.#init.onFailed(new Error(distrust))
    this.#report(scrubber.unscrubbedTables())
  }

  #fail(error: unknown): void {
    this.#obstacle = messageOf(error)
    this.#init.onFailed(error)
  }

  #schedulePass(): void {
    this.#dueSinceMs ??= this.#init.now()
    this.#scheduleStep(Math.max(collectMs, this.#passBeganMs + intervalMs - this.#init.now()))
  }

  #scheduleStep(delayMs: number): void {
    this.#cancel ??= this.#init.after(Math.ceil(delayMs), () => this.#step())
  }

  #isTimeUp(): boolean {
    this.#stepEndsMs ??= this.#init.now() + stepMs
    return this.#init.now() >= this.#stepEndsMs
  }

  #step(): void {
    const { now } = this.#init
    this.#cancel = undefined
    const scrubber = this.#init.scrubber()
    if (scrubber?.isDue !== true) return
    if (this.#running?.scrubber !== scrubber) {
      this.#running = { scrubber, pass: scrubber.pass(() => this.#isTimeUp()) }
      this.#passBeganMs = now()
    }
    this.#stepEndsMs = undefined
    try {
      const { done, value } = this.#running.pass.next()
      if (done === true || (value !== 'blocked' && this.#blockedSteps > 0)) this.#obstacle = undefined
      this.#blockedSteps = value === 'blocked' ? this.#blockedSteps + 1 : 0
      if (this.#blockedSteps === blockedStepsMax)
        this.#fail(new Error('another program keeps a transaction open on its file; close that program'))
      if (done !== true) {
        this.#report()
        this.#scheduleStep(value === 'blocked' ? blockedRetryMs : stepMs / 2)
        return
      }
      // An erasure that is still due has arrived during this pass.
      this.#dueSinceMs = scrubber.isDue ? this.#passBeganMs : undefined
      this.#reportTables(scrubber)
    } catch (error) {
      this.#fail(error)
      this.#report()
    }
    this.#running = undefined
    if (scrubber.isDue) this.#schedulePass()
  }
}
