// Parses delays such as `90s`, `15m` and `2h`.

import { GlynError } from '../errors.ts'
import { showValue } from './format.ts'

const unitMs = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 } as const

/** A longer delay probably has the wrong unit. */
const delayMsMax = 10 * 365 * unitMs.d

/** Returns the duration in milliseconds, without an upper limit, or NaN if it is malformed. */
export function durationMs(text: unknown): number {
  const match = typeof text === 'string' ? /^(\d{1,12})(ms|s|m|h|d)$/.exec(text) : null
  return match === null ? Number.NaN : Number(match[1]) * unitMs[match[2] as keyof typeof unitMs]
}

/** Returns the delay in milliseconds. Throws INVALID_ARGUMENT if it is malformed or too long. */
export function parseDelay(delay: unknown): number {
  const delayMs = durationMs(delay)
  if (delayMs <= delayMsMax) return delayMs
  const shown = showValue(delay)
  throw new GlynError(
    'INVALID_ARGUMENT',
    `delay is ${shown}; allowed: a whole number with ms, s, m, h or d, up to ten years: "500ms", "90s", "15m", "2h", "1d"`,
  )
}
