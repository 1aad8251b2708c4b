// Types for the calls of application code on the main thread, which a watchdog stops if they exceed their time limit.
import { type GlynError, hasCode, isGlynError } from '../errors.ts'

/** The port that stops calls. */
export interface Watchdog {
  /**
   * Runs `work`, which must not throw. Returns false if a call in it was stopped. The work then ends at that point,
   * without its `catch` and `finally` blocks, and `describe` names the call. An entry costs tens of microseconds, and a
   * call almost nothing.
   */
  enter(work: () => void, describe: () => string): boolean
  /** Marks the start of a call. Nothing outside of a call is ever stopped. */
  begin(limitMs: number): void
  /** Marks its end, and returns how long it ran, to about 100 ms. Breakpoints and pauses of the process do not count. */
  end(): number
}

/** Names a call for operators, and identifies its repeats. */
export interface CodeCall {
  /** Such as `aggregate loan`, `process reminders` or `users`. */
  readonly definition: string
  /** The id of the aggregate, the process instance or the user. */
  readonly id: string
  /** Such as `command Pay`. */
  readonly input: string
  /** Identifies the data of the input, such as a command id. The same data is never tried twice; other data gets a backoff. */
  readonly dataId?: string
  /** Names the code that it runs, whatever the id, such as `command Pay`. If many ids are stopped, the whole kind gets a backoff. */
  readonly kind?: string | undefined
  /** Discards what the call may have left half changed. */
  readonly onStopped?: () => void
}

export const describeCall = ({ definition, id, input }: Omit<CodeCall, 'onStopped'>): string =>
  `${definition} ${JSON.stringify(id)}: ${input}`

/** The `details` of the error of a stopped call, and of its refused repeats. */
export interface StoppedDetails {
  readonly stoppedAfterMs: number
  /** Set while the backoff lasts. */
  readonly retryAfterMs?: number
}

/** Whether the call was not made, because of a backoff after other calls. */
export const waitsForBackoff = (error: unknown): error is GlynError =>
  wasStopped(error) && hasCode(error, 'UNAVAILABLE')

/** Whether code was stopped at this input. Another node would only be stalled too. */
export const wasStopped = (error: unknown): boolean =>
  isGlynError(error) && (error.details as Partial<StoppedDetails> | undefined)?.stoppedAfterMs !== undefined
