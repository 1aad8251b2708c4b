// Turns that come again: every so often, or at a time of day in a time zone, also across a change of summer time.

import { parseDelay } from '../core/delay.ts'
import { GlynError } from '../core/errors.ts'
import { showValue } from '../core/format.ts'

/** In English, in small letters. */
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

/** As it rests in the log, with the timer. `on`: days of the week, or of the month; every day when left out. */
export type Schedule =
  | { readonly everyMs: number }
  | { readonly time: string; readonly timeZone: string; readonly on?: readonly (Weekday | number)[] }

const dayMs = 86_400_000
/** More often it would be a loop. */
const everyMsMin = 1000
/** Every month has it. */
const dayOfMonthMax = 28
/** Whatever `on` says, there is a turn within a month, and a day that a time zone has left out. */
const daysAheadMax = 40

const timePattern = /^([01]\d|2[0-3]):([0-5]\d)$/

/** Throws INVALID_ARGUMENT that names what is wrong. */
export function parseSchedule(
  when: unknown,
  { timeZone, on }: { readonly timeZone?: string; readonly on?: readonly (Weekday | number)[] },
): Schedule {
  if (typeof when === 'string' && timePattern.test(when)) {
    if (timeZone !== undefined) checkZone(timeZone)
    if (on !== undefined && !(Array.isArray(on) && on.length > 0 && on.every(isDay)))
      throw invalid(
        'on',
        on,
        `a list of ${weekdays.join(', ')}, or of days of the month from 1 to ${dayOfMonthMax}`,
      )
    return { time: when, timeZone: timeZone ?? 'UTC', ...(on === undefined ? {} : { on }) }
  }
  if (typeof when !== 'string' || !/^\d+[a-z]+$/.test(when))
    throw invalid(
      'when',
      when,
      'a time of day such as "08:00", or a whole number with s, m, h or d, such as "15m"',
    )
  if (timeZone !== undefined || on !== undefined)
    throw invalid('timeZone and on', { timeZone, on }, 'only with a time of day such as "08:00"')
  const everyMs = parseDelay(when)
  if (everyMs < everyMsMin) throw invalid('when', when, 'a second or more')
  return { everyMs }
}

const isDay = (day: unknown): boolean =>
  typeof day === 'number'
    ? Number.isInteger(day) && day >= 1 && day <= dayOfMonthMax
    : weekdays.includes(day as Weekday)

function checkZone(timeZone: unknown): void {
  try {
    if (typeof timeZone === 'string') {
      formatOf(timeZone)
      return
    }
  } catch {
    // Said below, with what is allowed.
  }
  throw invalid('timeZone', timeZone, 'a name such as "Europe/Berlin"')
}

const invalid = (field: string, found: unknown, allowed: string): GlynError =>
  new GlynError('INVALID_ARGUMENT', `every: ${field} is ${showValue(found)}; allowed: ${allowed}`)

/**
 * The first turn after `afterMs`. Turns that were missed are passed over. `lastMs`: the last one, from which intervals are counted. A time of
 * day that the clocks skip in spring is as much later as they skip; of one that comes twice in autumn the first counts.
 */
export function turnAfter(schedule: Schedule, afterMs: number, lastMs: number): number {
  if ('everyMs' in schedule) {
    const { everyMs } = schedule
    return lastMs + Math.max(1, Math.floor((afterMs - lastMs) / everyMs) + 1) * everyMs
  }
  const { time, timeZone, on } = schedule
  const [hour = 0, minute = 0] = time.split(':').map(Number)
  const today = Math.floor((afterMs + offsetMs(timeZone, afterMs)) / dayMs)
  for (let day = today - 1; day <= today + daysAheadMax; day += 1) {
    const date = new Date(day * dayMs)
    const weekday = weekdays[date.getUTCDay()]
    if (on !== undefined && !on.some(one => one === weekday || one === date.getUTCDate())) continue
    const turnMs = toUtc(timeZone, day * dayMs + (hour * 60 + minute) * 60_000)
    if (turnMs > afterMs) return turnMs
  }
  throw new GlynError(
    'INTERNAL',
    `no turn of ${JSON.stringify(schedule)} follows ${new Date(afterMs).toISOString()}`,
  )
}

/** `localMs`: what the clocks there show, as if it was UTC. */
function toUtc(timeZone: string, localMs: number): number {
  const before = offsetMs(timeZone, localMs - dayMs)
  const after = offsetMs(timeZone, localMs + dayMs)
  const fits = [before, after].find(offset => offsetMs(timeZone, localMs - offset) === offset)
  return localMs - (fits ?? before)
}

const formats = new Map<string, Intl.DateTimeFormat>()

/** Making one takes longer than using it. Throws RangeError for what is no time zone. */
function formatOf(timeZone: string): Intl.DateTimeFormat {
  let format = formats.get(timeZone)
  if (format === undefined) {
    const digits = {
      month: 'numeric',
      day: 'numeric',
      hour: 'numeric',
      minute: 'numeric',
      second: 'numeric',
    } as const
    format = new Intl.DateTimeFormat('en-US', { timeZone, hourCycle: 'h23', year: 'numeric', ...digits })
    formats.set(timeZone, format)
  }
  return format
}

/** How far the clocks there are ahead of UTC. */
function offsetMs(timeZone: string, timeMs: number): number {
  const parts = new Map(
    formatOf(timeZone)
      .formatToParts(timeMs)
      .map(({ type, value }) => [type, Number(value)]),
  )
  const of = (type: Intl.DateTimeFormatPartTypes): number => parts.get(type) ?? 0
  const shownMs = Date.UTC(of('year'), of('month') - 1, of('day'), of('hour'), of('minute'), of('second'))
  return shownMs - Math.floor(timeMs / 1000) * 1000
}
