// Recurring schedules: at a fixed interval, or at a time of day in a time zone, including daylight saving changes.

import { GlynError } from '../../core/errors.ts'
import { durationMs, parseDelay } from '../../core/text/delay.ts'
import { showValue } from '../../core/text/format.ts'
import { checkTimeZone, offsetMs, toUtc } from './time-zone.ts'

/** A day of the week, in lower-case English. */
export type Weekday = 'sunday' | 'monday' | 'tuesday' | 'wednesday' | 'thursday' | 'friday' | 'saturday'
const weekdays: readonly Weekday[] = [
  'sunday',
  'monday',
  'tuesday',
  'wednesday',
  'thursday',
  'friday',
  'saturday',
]

/**
 * A day of the week, a day of the month from 1 to 31, or `'last'` for the last day of the month. A day that a month
 * lacks falls on its last day.
 */
export type ScheduleDay = Weekday | number | 'last'

/** A schedule as stored with its timer. `on` lists days of the week or month, and defaults to every day. */
export type Schedule =
  | { readonly everyMs: number }
  | { readonly time: string; readonly timeZone: string; readonly on?: readonly ScheduleDay[] }

/** When a timer fires next. A moved timer is dropped if that is more than `lateMs` in the past. */
export interface TimerTime {
  readonly dueMs: number
  readonly schedule?: Schedule | undefined
  readonly lateMs?: number | undefined
}

const dayMs = 86_400_000
/** A shorter interval would amount to a busy loop. */
const everyMsMin = 1000
const dayOfMonthMax = 31
/** Every schedule occurs within a month, with a margin for days that a time zone skips. */
const daysAheadMax = 40

const timePattern = /^([01]\d|2[0-3]):([0-5]\d)$/

/** Throws INVALID_ARGUMENT, which names the invalid field. */
export function parseSchedule(
  when: unknown,
  { timeZone, on }: { readonly timeZone?: string; readonly on?: readonly ScheduleDay[] },
): Schedule {
  if (typeof when === 'string' && timePattern.test(when)) {
    if (timeZone !== undefined) checkTimeZone('every', timeZone)
    if (on !== undefined && !(Array.isArray(on) && on.length > 0 && on.every(isDay)))
      throw invalid(
        'on',
        on,
        `a list of ${weekdays.join(', ')}, or of days of the month from 1 to ${dayOfMonthMax}, or "last" for the last day of the month`,
      )
    return { time: when, timeZone: timeZone ?? 'UTC', ...(on === undefined ? {} : { on }) }
  }
  if (Number.isNaN(durationMs(when)))
    throw invalid('when', when, 'a time of day such as "08:00", or a duration such as "15m" or "1w"')
  if (timeZone !== undefined || on !== undefined)
    throw invalid('timeZone and on', { timeZone, on }, 'only with a time of day such as "08:00"')
  const everyMs = parseDelay(when)
  if (everyMs < everyMsMin) throw invalid('when', when, 'a second or more')
  return { everyMs }
}

const isDay = (day: unknown): boolean =>
  typeof day === 'number'
    ? Number.isInteger(day) && day >= 1 && day <= dayOfMonthMax
    : day === 'last' || weekdays.includes(day as Weekday)

const invalid = (field: string, found: unknown, allowed: string): GlynError =>
  new GlynError('INVALID_ARGUMENT', `every: ${field} is ${showValue(found)}; allowed: ${allowed}`)

/**
 * Returns the first occurrence after `afterMs`, skipping missed ones. Intervals count from `lastMs`, the previous
 * occurrence. A time that daylight saving skips is shifted by the gap, and a repeated time counts the first time.
 */
export function nextOccurrence(schedule: Schedule, afterMs: number, lastMs: number): number {
  if ('everyMs' in schedule) {
    const { everyMs } = schedule
    return lastMs + Math.max(1, Math.floor((afterMs - lastMs) / everyMs) + 1) * everyMs
  }
  const { time, timeZone, on } = schedule
  const [hour = 0, minute = 0] = time.split(':').map(Number)
  const today = Math.floor((afterMs + offsetMs(timeZone, afterMs)) / dayMs)
  for (let day = today - 1; day <= today + daysAheadMax; day += 1) {
    if (on !== undefined && !on.some(one => fallsOn(one, day))) continue
    const turnMs = toUtc(timeZone, day * dayMs + (hour * 60 + minute) * 60_000)
    if (turnMs > afterMs) return turnMs
  }
  throw new GlynError(
    'INTERNAL',
    `${JSON.stringify(schedule)} has no occurrence after ${new Date(afterMs).toISOString()}`,
  )
}

/** `day` counts local days since 1970. */
function fallsOn(wanted: ScheduleDay, day: number): boolean {
  if (wanted === 'last') return fallsOn(dayOfMonthMax, day)
  const date = new Date(day * dayMs)
  if (typeof wanted === 'string') return wanted === weekdays[date.getUTCDay()]
  const isLastOfMonth = new Date((day + 1) * dayMs).getUTCDate() === 1
  return isLastOfMonth ? wanted >= date.getUTCDate() : wanted === date.getUTCDate()
}

/** Whether both schedules have the same interval, or the same time, time zone and days in any order. */
export function isSameSchedule(a: Schedule, b: Schedule): boolean {
  const keyOf = (schedule: Schedule): string =>
    'everyMs' in schedule
      ? String(schedule.everyMs)
      : [schedule.time, schedule.timeZone, ...[...new Set(schedule.on)].sort()].join()
  return keyOf(a) === keyOf(b)
}

export const timeZoneOf = (schedule: Schedule | undefined): string | undefined =>
  schedule !== undefined && 'timeZone' in schedule ? schedule.timeZone : undefined
