// Formats numbers and times for display.
import { formatDuration } from '../core/text/format.ts'
import { localTimeOf } from '../time/local-time.ts'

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

/** `35 ms`, `1.2 s`, `3 h 5 min`. The clocks of two machines may differ, so a negative time counts as zero. */
export const formatElapsed = (ms: number): string =>
  ms < 1000 ? `${Math.max(0, Math.round(ms))} ms` : ms < 60_000 ? formatMs(ms) : formatDuration(ms)

/** Formats a local time as `2026-03-01 13:00:00 +01:00`, which the options of the CLI accept. */
export function formatFullTime(moment: number | string): string {
  const { day, time, offset } = localTimeOf(new Date(moment).getTime())
  return `${day} ${time} ${offset}`
}

/** Like `formatFullTime`, but omits the date if it is today. */
export const formatTime = (moment: number | string, now: number = Date.now()): string =>
  formatFullTime(moment).replace(`${localTimeOf(now).day} `, '')

/** Formats the elapsed time, such as `35 s`. */
export const formatSince = (time: string | null, now: number = Date.now()): string =>
  formatDuration(now - Date.parse(time ?? ''))

export const formatJson = (value: unknown): string => JSON.stringify(value, null, 2) ?? 'nothing'

/** Truncates long text with an ellipsis. */
export function shorten(text: string, charactersMax = 200): string {
  return text.length <= charactersMax ? text : `${text.slice(0, charactersMax)} …`
}

/** Removes peer ids that follow a name. Ids within commands stay, so that the commands can be copied. */
export const withoutIds = (text: string): string => text.replace(/ \(12D3KooW\w+\)/g, '')
