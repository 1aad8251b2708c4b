// Wait helpers for the demo. Each has a deadline, names what it waited for, and is aborted with the demo.
import { GlynError, isGlynError } from '../../core/errors.ts'
import { systemClock } from '../../platform/system-clock.ts'
import { pause as pauseOn, withHardDeadline } from '../../time/waiting.ts'

export interface Wait {
  /** Completes the message "waited for ...". */
  readonly what: string
  readonly ms: number
  readonly signal: AbortSignal
}

const pollMs = 100

/** Throws TIMEOUT or the signal's reason, without waiting for the promise to settle. */
export const within = <Result>(promise: Promise<Result>, { what, ms, signal }: Wait): Promise<Result> =>
  withHardDeadline(systemClock, ms, () => promise, {
    late: () => new GlynError('TIMEOUT', `timed out after ${ms / 1000} s while waiting for ${what}`),
    outer: signal,
  })

/** Polls until the condition holds. A retryable error counts as false. */
export async function until(condition: () => boolean | Promise<boolean>, wait: Wait): Promise<void> {
  const end = new AbortController()
  const holds = async (): Promise<boolean> => {
    try {
      return await condition()
    } catch (error) {
      if (isGlynError(error) && error.retryable) return false
      throw error
    }
  }
  const poll = async (): Promise<void> => {
    while (!end.signal.aborted && !(await holds())) await pauseOn(systemClock, pollMs, end.signal)
  }
  try {
    await within(poll(), wait)
  } finally {
    end.abort()
  }
}

/** Throws the signal's reason if the signal is aborted first. */
export async function pause(ms: number, signal: AbortSignal): Promise<void> {
  await pauseOn(systemClock, ms, signal)
  signal.throwIfAborted()
}
