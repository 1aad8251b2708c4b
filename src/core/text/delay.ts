// Parses durations such as `90s`, `2d12h` and `PT15M`.

import { GlynError } from '../errors.ts'
import { isTemporal } from '../state/is-temporal.ts'
import { showValue } from './format.ts'

/**
 * A length of time: whole numbers with `w`, `d`, `h`, `m`, `s` or `ms`, as in `'15m'` and `'2d12h'`, or a
 * `Temporal.Duration` or its ISO 8601 string. A day is 24 hours. Months and years have no fixed length, and are refused.
 */
export type Duration = string | { readonly [Symbol.toStringTag]: 'Temporal.Duration' }

const dayMs = 86_400_000
/** In the order of the groups of both patterns. */
const unitsMs = [7 * dayMs, dayMs, 3_600_000, 60_000, 1000, 1]
const part = (unit: string): string => String.raw`(?:(\d{1,12})${unit})?`
const shortForm = new RegExp(`^(?=.)${['w', 'd', 'h', 'm', 's', 'ms'].map(part).join('')}$`)
const isoForm = new RegExp(
  String.raw`^P(?=.)${part('W')}${part('D')}(?:T(?=.)${part('H')}${part('M')}(?:(\d{1,12}(?:\.\d{1,9})?)S)?)?$`,
)

/** A longer delay probably has the wrong unit. */
const delayMsMax = 10 * 365 * dayMs

/** Returns the duration in whole milliseconds, without an upper limit, or NaN if it is malformed. */
export function durationMs(duration: unknown): number {
  const text = isTemporal(duration) ? String(duration) : duration
  const match = typeof text === 'string' ? (shortForm.exec(text) ?? isoForm.exec(text)) : null
  if (match === null) return Number.NaN
  return Math.round(unitsMs.reduce((sum, unitMs, index) => sum + Number(match[index + 1] ?? 0) * unitMs, 0))
}

/** Returns the delay in milliseconds. Throws INVALID_ARGUMENT if it is malformed or too long. */
export function parseDelay(delay: unknown): number {
  const delayMs = durationMs(delay)
  if (delayMs <= delayMsMax) return delayMs
  throw new GlynError(
    'INVALID_ARGUMENT',
    `delay is ${showValue(delay)}; allowed: up to ten years, in whole numbers with w, d, h, m, s or ms, such as "15m" or "2d12h", or a Temporal.Duration that is not negative and has no months or years`,
  )
}
