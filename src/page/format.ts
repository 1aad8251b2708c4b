// Formats numbers and times for display.
import { formatDuration } from '../core/format.ts'

export const formatNumber = new Intl.NumberFormat('en', { maximumFractionDigits: 0 }).format

/** `1 event`, `2,000 events`. */
export const formatCount = (count: number, one: string, many = `${one}s`): string =>
  `${formatNumber(count)} ${count === 1 ? one : many}`

/** Formats a rate such as `3.4` or `120`. Small rates keep one decimal. */
export const formatRate = (rate: number): string =>
  rate > 0 && rate < 10 ? rate.toFixed(1) : formatNumber(rate)

/** `0.4 ms`, `1.2 s`. */
export const formatMs = (ms: number): string =>
  ms < 1000 ? `${ms < 10 ? ms.toFixed(1) : Math.round(ms)} ms` : `${(ms / 1000).toFixed(1)} s`

const clock = new Intl.DateTimeFormat('en', { timeStyle: 'medium', hourCycle: 'h23' })
const day = new Intl.DateTimeFormat('en', { dateStyle: 'medium' })

/** Formats the time of day, and adds the date unless it is today. */
export function formatTime(time: number | string, now: number = Date.now()): string {
  const date = new Date(time)
  const today = date.toDateString() === new Date(now).toDateString()
  return today ? clock.format(date) : `${day.format(date)}, ${clock.format(date)}`
}

/** Formats the elapsed time, such as `35 s`. */
export const formatSince = (time: string | null, now: number = Date.now()): string =>
  formatDuration(now - Date.parse(time ?? ''))

export const formatJson = (value: unknown): string => JSON.stringify(value, null, 2) ?? 'nothing'

/** Truncates long text with an ellipsis. */
export function shorten(text: string, charactersMax = 200): string {
  return text.length <= charactersMax ? text : `${text.slice(0, charactersMax)} …`
}
