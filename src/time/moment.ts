// Parses timestamps such as `2026-03-01`, `2026-03-01T12:00Z` and `2026-03-01 13:00:00 +01:00`. `Date.parse` is too
// lenient: it turns 30 February into a day in March.

import { GlynError } from '../core/errors.ts'
import { isTemporal } from '../core/state/is-temporal.ts'
import { showValue } from '../core/text/format.ts'

/**
 * A point in time: a string such as `2026-12-24T18:00:00Z`, a `Date`, a `Temporal.Instant` or a
 * `Temporal.ZonedDateTime`. A `Temporal.PlainDateTime` or `PlainDate` counts as a string without an offset.
 */
export type Moment =
  | string
  | Date
  | {
      readonly [Symbol.toStringTag]: `Temporal.${'Instant' | 'ZonedDateTime' | 'PlainDateTime' | 'PlainDate'}`
    }

/** Returns a {@link Moment} as a string. Anything else, such as an invalid date, is returned for the caller to refuse. */
export function momentText<Value>(value: Value): Value | string {
  if (value instanceof Date) return Number.isNaN(value.getTime()) ? value : value.toISOString()
  const text = isTemporal(value) ? String(value) : value
  // The string of a ZonedDateTime ends with its zone and calendar, which add nothing to its offset.
  return typeof text === 'string' ? text.replace(/(?<=[+-]\d\d:\d\d|Z)(\[[^[\]]+\]){1,2}$/, '') : text
}

const minuteMs = 60_000
/** The last millisecond with a four-digit year. Later timestamps do not sort chronologically as strings. */
export const latestMomentMs = 253_402_300_799_999

const datePart = String.raw`(?<year>\d{4})(?:-(?<month>\d\d?)(?:-(?<day>\d\d?))?)?Z?`
const timePart = String.raw`(?<hour>\d\d?):(?<minute>\d\d)(?::(?<second>\d\d)(?:[.,](?<fraction>\d+))?)?(?:\s*(?<half>[AP])M)?`
const offsetPart = String.raw`(?<sign>[+\-\u2212])(?<aheadHours>\d\d?)(?::?(?<aheadMinutes>\d\d))?`
const zonePart = String.raw`(?<stated>(?:Z|UTC?|GMT)?\s*(?:${offsetPart})?|(?<zone>[ECMP][SD]T))`
const momentPattern = new RegExp(
  String.raw`^${datePart}(?:(?:T|\s+)${timePart}\s*${zonePart})?(?<remark>\s*\([^)]*\))?$`,
  'i',
)
/** The range of real UTC offsets, in minutes. A value outside it is probably the end of a time span. */
const aheadMinutesMax = 14 * 60
const behindMinutesMax = 12 * 60

/** `Thu, 26 Nov 2026 04:00:00 GMT`, and `Thu Nov 26 2026 04:00:00 GMT+0100 (CET)`. */
const months = 'jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec'
const dayFirst = new RegExp(
  String.raw`^(?:[a-z]{3,9},?\s+)?(\d\d?)[\s-](${months})[a-z]*[\s-](\d{4})(?!\d)`,
  'i',
)
const monthFirst = new RegExp(
  String.raw`^(?:[a-z]{3,9},?\s+)?(${months})[a-z]*\s+(\d\d?),?\s+(\d{4})(?!\d)`,
  'i',
)
const monthOf = (name: string): number => months.split('|').indexOf(name.toLowerCase()) + 1
const withNumbers = (text: string): string =>
  text
    .replace(dayFirst, (_, day: string, month: string, year: string) => `${year}-${monthOf(month)}-${day}`)
    .replace(monthFirst, (_, month: string, day: string, year: string) => `${year}-${monthOf(month)}-${day}`)

/** The UTC offsets, in hours, of the zone names used in e-mail headers. */
const zones: Readonly<Record<string, number>> = {
  EST: -5,
  EDT: -4,
  CST: -6,
  CDT: -5,
  MST: -7,
  MDT: -6,
  PST: -8,
  PDT: -7,
}

/**
 * Returns milliseconds since 1970 UTC, or the reason why the input is invalid. The offset defaults to UTC, not to the
 * machine's zone.
 */
function readMoment(input: string): number | string {
  const text = momentText(input.trim())
  const parts = partsOf(text)
  if (parts === undefined) return /^\+?\d{5,}-/.test(text) ? tooLate : ''
  // In `GMT+0100 (CET)` the name is redundant, but `(CET)` alone would be silently ignored.
  if (parts['stated'] === '' && parts['remark'] !== undefined) return ', whose time zone is only in brackets'
  const number = (name: string, otherwise = 0): number => Number(parts[name] ?? otherwise)
  const midnightMs = startOfDay(number('year'), number('month', 1), number('day', 1))
  if (midnightMs === null) return ', a day that does not exist'
  const [hour, minute, second] = [hourOf(number('hour'), parts['half']), number('minute'), number('second')]
  const isEndOfDay = hour === 24 && minute === 0 && second === 0
  if (!(hour < 24 || isEndOfDay) || minute > 59 || second > 59) return ', a time of day that does not exist'
  const ahead = (parts['sign'] === '+' ? 1 : -1) * (number('aheadHours') * 60 + number('aheadMinutes'))
  if (ahead > aheadMinutesMax || ahead < -behindMinutesMax || number('aheadMinutes') > 59)
    return ', with an offset that does not exist'
  const zone = (zones[parts['zone']?.toUpperCase() ?? ''] ?? 0) * 60
  const millisecond = Number((parts['fraction'] ?? '').slice(0, 3).padEnd(3, '0'))
  const timeMs = midnightMs + (hour * 60 + minute - zone - ahead) * minuteMs + second * 1000 + millisecond
  return timeMs > latestMomentMs ? tooLate : timeMs
}

// The pattern has adjacent optional spaces, so it would backtrack in cubic time on a long run of them.
const partsOf = (text: string): Readonly<Record<string, string | undefined>> | undefined =>
  momentPattern.exec(withNumbers(text).replace(/\s+/g, ' '))?.groups

const tooLate = ', after the year 9999'

/** Returns null for a date that does not exist. */
function startOfDay(year: number, month: number, day: number): number | null {
  const date = new Date(0)
  date.setUTCFullYear(year, month - 1, day)
  return date.getUTCMonth() === month - 1 && date.getUTCDate() === day ? date.getTime() : null
}

/** Converts to the 24-hour clock. `half` is the A of AM or the P of PM. */
function hourOf(hour: number, half: string | undefined): number {
  if (half === undefined) return hour
  if (hour < 1 || hour > 12) return Number.POSITIVE_INFINITY
  return (hour % 12) + (half.toUpperCase() === 'P' ? 12 : 0)
}

/** Returns NaN for an invalid timestamp. */
export function parseMoment(text: string): number {
  const found = readMoment(text)
  return typeof found === 'number' ? found : Number.NaN
}

/** Whether a valid timestamp has its own offset or zone, such as `Z` or `+01:00`. */
export function statesOffset(text: string): boolean {
  const parts = partsOf(momentText(text.trim()))
  return parts?.['hour'] === undefined ? /Z\s*(\(|$)/i.test(text) : parts['stated']?.trim() !== ''
}

/** Milliseconds since 1970 UTC. Throws INVALID_ARGUMENT that names the field, the value, what is wrong with it and what is allowed. */
export function checkMoment(field: string, value: unknown, allowed: string): number {
  const found = typeof value === 'string' ? readMoment(value) : ''
  return typeof found === 'number' ? found : refuse(field, value, { reason: found, allowed })
}

/** Like `checkMoment`, for the time of an event. The store does not support times before 1970. */
export function checkEventTime(field: string, value: unknown, allowed: string): number {
  const timeMs = checkMoment(field, value, allowed)
  return timeMs >= 0 ? timeMs : refuse(field, value, { reason: ', before 1970', allowed })
}

function refuse(
  field: string,
  value: unknown,
  { reason, allowed }: { readonly reason: string; readonly allowed: string },
): never {
  const text = value instanceof Date ? 'a Date' : isTemporal(value) ? 'a Temporal object' : showValue(value)
  const shown = value === undefined ? 'missing' : text
  throw new GlynError('INVALID_ARGUMENT', `${field} is ${shown}${reason}; allowed: ${allowed}`)
}
