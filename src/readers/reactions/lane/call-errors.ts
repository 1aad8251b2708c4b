// The errors with which a handler or an activity says whether and when its call is retried.

import { fieldOf } from '../../../core/failures/thrown-value.ts'
import { type Duration, durationMs } from '../../../core/text/delay.ts'
import { type Moment, momentText } from '../../../time/moment.ts'

/** What an error says about retries. It is plain data, so that it can leave the handler's thread. */
export interface RetryAdvice {
  /** `permanent` comes from the user's code. `invalid-result` means that the call returned something unusable. */
  readonly never?: 'permanent' | 'invalid-result'
  readonly afterMs?: number
}

/** A registered symbol, because the user's code may import another copy of this package. */
const adviceKey = Symbol.for('glyn-node.retryAdvice')

/** A longer delay is probably a mistake of the provider. */
const retryAfterMsMax = 86_400_000

export const withAdvice = <Thrown extends Error>(error: Thrown, advice: RetryAdvice | undefined): Thrown =>
  advice === undefined ? error : Object.defineProperty(error, adviceKey, { value: advice })

export const adviceOf = (error: unknown): RetryAdvice | undefined =>
  fieldOf(error, adviceKey) as RetryAdvice | undefined

/**
 * Throw this if a retry cannot succeed, as for a declined card. An activity then records the result of `onGiveUp`.
 * Without `onGiveUp`, the event is parked. A handler with `onError: 'skip'` or `'stop'` skips it or stops.
 */
export class PermanentError extends Error {
  override readonly name = 'PermanentError'

  constructor(message: string, options?: ErrorOptions) {
    super(message, options)
    withAdvice(this, { never: 'permanent' })
  }
}

/**
 * Throw this to choose when the event is retried: `new RetryAfterError(response.headers.get('retry-after'))`. `when` is
 * a duration such as `30s`, a date, or the value of a `Retry-After` header (seconds or an HTTP date). If it is missing,
 * malformed, zero or in the past, the usual backoff applies. The delay is at most one day, and does not postpone giving up.
 */
export class RetryAfterError extends Error {
  override readonly name = 'RetryAfterError'

  constructor(
    when: Duration | Moment | null | undefined,
    message = 'the call is to be retried later',
    options?: ErrorOptions,
  ) {
    super(message, options)
    Object.defineProperty(this, whenKey, { value: when })
  }
}

const whenKey = Symbol.for('glyn-node.retryAfter')

/** Converts the time of a {@link RetryAfterError} to advice. That needs the clock, which the error does not have. */
export function resolveRetryAfter(error: unknown, wallTimeMs: number): unknown {
  const delayMs = delayMsOf(fieldOf(error, whenKey), wallTimeMs)
  // Without a delay, the retries would call an overloaded provider in a tight loop.
  if (Number.isNaN(delayMs) || delayMs <= 0) return error
  // The user's code may throw the same error again, so the advice goes on a copy.
  const { message, cause, stack } = error as RetryAfterError
  const copy = Object.assign(new Error(message, { cause }), { stack })
  return withAdvice(copy, { afterMs: Math.min(retryAfterMsMax, delayMs) })
}

function delayMsOf(value: unknown, wallTimeMs: number): number {
  const when = momentText(value)
  if (typeof when !== 'string' && typeof when !== 'number') return Number.NaN
  const text = String(when).trim()
  // Some providers send fractions or an ISO 8601 time, although HTTP allows neither.
  if (/^\d+(\.\d+)?$/.test(text)) return Math.ceil(Number(text) * 1000)
  return /(GMT|UTC|\dZ|[+-]\d\d:?\d\d)$/.test(text) ? Date.parse(text) - wallTimeMs : durationMs(text)
}
