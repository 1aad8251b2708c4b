// The options that limit the calls of a handler or an activity: `concurrency` and `rateLimit`.
import { invalidField } from '../reactions/check-options.ts'

/** A number of calls per second, minute or hour, such as `100/s`. */
export type RateLimit = `${number}/${'s' | 'm' | 'h'}`

const concurrencyMax = 10_000
const unitSeconds = { s: 1, m: 60, h: 3600 } as const

/** Returns NaN for a malformed limit. */
export function callsPerSecond(rateLimit: unknown): number {
  const match = typeof rateLimit === 'string' ? /^([1-9]\d{0,8})\/([smh])$/.exec(rateLimit) : null
  return match === null ? Number.NaN : Number(match[1]) / unitSeconds[match[2] as keyof typeof unitSeconds]
}

/** Throws INVALID_ARGUMENT, which names the field. */
export function checkCallLimits(
  kind: 'handler' | 'activity' | 'workflow',
  { concurrency, rateLimit }: Readonly<Record<string, unknown>>,
): void {
  const isCount =
    Number.isSafeInteger(concurrency) &&
    (concurrency as number) > 0 &&
    (concurrency as number) <= concurrencyMax
  if (concurrency !== undefined && !isCount)
    throw invalidField(kind, 'concurrency', concurrency, `a whole number from 1 to ${concurrencyMax}`)
  if (rateLimit !== undefined && Number.isNaN(callsPerSecond(rateLimit)))
    throw invalidField(
      kind,
      'rateLimit',
      rateLimit,
      "calls per second, minute or hour: '100/s', '600/m', '50/h'",
    )
}
