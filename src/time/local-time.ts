// Shows a moment in the time zone of this machine or browser. The offset belongs to it, because a typed time without one is UTC.

export interface LocalTime {
  /** `2026-03-01` */
  readonly day: string
  /** `13:00:00` */
  readonly time: string
  /** `+01:00`, as it applies at that moment. */
  readonly offset: string
}

const twoDigits = (count: number): string => String(count).padStart(2, '0')

export function localTimeOf(timeMs: number): LocalTime {
  const ahead = -Math.round(new Date(timeMs).getTimezoneOffset())
  const [day = '', time = ''] = new Date(timeMs + ahead * 60_000).toISOString().split(/[T.]/)
  const minutes = Math.abs(ahead)
  const offset = `${ahead < 0 ? '-' : '+'}${twoDigits(Math.floor(minutes / 60))}:${twoDigits(minutes % 60)}`
  return { day, time, offset }
}

/** Formats the time of day as `13:00:00+01:00`. */
export function formatTimeOfDay(timeMs: number): string {
  const { time, offset } = localTimeOf(timeMs)
  return `${time}${offset}`
}
