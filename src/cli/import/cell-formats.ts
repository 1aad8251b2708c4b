// Reads one date or number in each of the formats in which a spreadsheet may have saved it. `column-formats.ts` decides
// which of these readings applies.
import { GlynError } from '../../core/errors.ts'

export const dateOrders = ['dmy', 'mdy', 'ymd'] as const
export type DateOrder = (typeof dateOrders)[number]

export const decimalSeparators = ['point', 'comma'] as const
export type DecimalSeparator = (typeof decimalSeparators)[number]

/** The value of a cell in ISO 8601 or JSON, for each format in which the cell is valid. */
export type Readings = ReadonlyMap<DateOrder | DecimalSeparator, string>

/** Parses `--date-order`. Throws INVALID_ARGUMENT. */
export function parseDateOrder(text: string): DateOrder {
  const order = dateOrders.find(one => one === text.toLowerCase())
  if (order !== undefined) return order
  throw new GlynError(
    'INVALID_ARGUMENT',
    `--date-order is ${JSON.stringify(text)}; allowed: dmy (25.01.2026), mdy (1/25/2026) or ymd (26/01/25)`,
  )
}

/** Parses `--decimal`, which takes the separator or its name. Throws INVALID_ARGUMENT. */
export function parseDecimalSeparator(text: string): DecimalSeparator {
  if (/^(?:point|dot|\.)$/i.test(text)) return 'point'
  if (/^(?:comma|,)$/i.test(text)) return 'comma'
  throw new GlynError(
    'INVALID_ARGUMENT',
    `--decimal is ${JSON.stringify(text)}; allowed: point (1,100.5) or comma (1.100,5)`,
  )
}

/** Matches a date with year, month and day in an unambiguous order. */
export const wholeDate =
  /^(?:\d{4,}[-/.]\d\d?[-/.]\d\d?(?!\d)|(?:[a-z]{3,9},?\s+)?(?:\d\d?[\s-][a-z]{3}|[a-z]{3,9}\s+\d))/i
/** Matches `25.01.2026`, `25. 1. 2026` and `1/15/26`, up to the time of day. */
const numericDate = /^(\d\d?)([./-]) ?(\d\d?)\2 ?(\d{4}|\d\d?)\.?(?:$|,?\s+|T)/
/** No event is older than 1970, so a two-digit year from 70 on is in the twentieth century. */
const centuryPivot = 70

/**
 * Returns null unless the cell begins with a date whose order depends on the locale. The result is empty if the date
 * exists in no order. The time of day is passed through unchecked.
 */
export function dateReadings(cell: string): Readings | null {
  const [matched, first = '', , second = '', third = ''] = numericDate.exec(cell) ?? []
  if (matched === undefined) return null
  const timeOfDay = cell.slice(matched.length)
  const dates = {
    dmy: isoDate(third, second, first),
    mdy: isoDate(third, first, second),
    ymd: isoDate(first, second, third),
  }
  return new Map(
    dateOrders.flatMap(order =>
      dates[order] === null ? [] : [[order, `${dates[order]} ${timeOfDay}`.trim()]],
    ),
  )
}

/** Returns null for a day that does not exist. */
function isoDate(year: string, month: string, day: string): string | null {
  if (year.length === 1 || day.length > 2) return null
  const fullYear = year.length === 4 ? year : `${Number(year) < centuryPivot ? 20 : 19}${year}`
  const text = `${fullYear}-${month.padStart(2, '0')}-${day.padStart(2, '0')}`
  const date = new Date(text)
  return date.getUTCDate() === Number(day) ? text : null
}

/** Thousands are separated by the other sign, a space or an apostrophe, and in India by pairs above the first three. */
function numberPattern(decimal: string, thousands: string): RegExp {
  const grouped = String.raw`[1-9]\d{0,2}(?<group>[${thousands}'’\s])\d{3}(?:\k<group>\d{3})*`
  const indian = String.raw`[1-9]\d?(?:[${thousands}]\d\d)+[${thousands}]\d{3}`
  const fraction = String.raw`(?:[${decimal}]\d+)?`
  const plain = String.raw`(?:0|[1-9]\d*)${fraction}(?:[eE][-+]?\d+)?`
  return new RegExp(String.raw`^[-+\u2212]?(?:${plain}|(?:${grouped}|${indian})${fraction})$`)
}

const numberFormats = [
  { name: 'point', pattern: numberPattern('.', ','), thousands: /^\+|[,'’\s]/g },
  { name: 'comma', pattern: numberPattern(',', '.'), thousands: /^\+|[.'’\s]/g },
] as const

/** Matches `(25.75)` and `25.75-`, as accounting formats write negative numbers. */
const accountingNegative = /^(?:\((\d[^()]*)\)|(\d.*)-)$/

/** Returns null unless the cell is a number in at least one format. */
export function numberReadings(input: string): Readings | null {
  const cell = input.replace(accountingNegative, '-$1$2')
  const readings = new Map<DecimalSeparator, string>()
  for (const { name, pattern, thousands } of numberFormats)
    if (pattern.test(cell))
      readings.set(name, cell.replace(thousands, '').replace(',', '.').replace('\u2212', '-'))
  return readings.size === 0 ? null : readings
}
