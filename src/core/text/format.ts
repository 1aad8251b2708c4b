// Formats numbers and values for messages.

/** Formats a duration with one or two units: `35 s`, `12 min`, `3 h 5 min`, `4 d 2 h`. */
export function formatDuration(ms: number): string {
  const seconds = Math.max(0, Math.round(ms / 1000))
  if (seconds < 120) return `${seconds} s`
  const minutes = Math.floor(seconds / 60)
  if (minutes < 120) return `${minutes} min`
  const hours = Math.floor(minutes / 60)
  if (hours < 48) return minutes % 60 === 0 ? `${hours} h` : `${hours} h ${minutes % 60} min`
  const days = Math.floor(hours / 24)
  return hours % 24 === 0 ? `${days} d` : `${days} d ${hours % 24} h`
}

/** Formats ids as `1, 2, 5`, or as `1, 2, 3 and 29 more` if there are many. */
export const formatIds = (ids: readonly number[]): string =>
  ids.length <= 5 ? ids.join(', ') : `${ids.slice(0, 3).join(', ')} and ${ids.length - 3} more`

export const capitalized = (text: string): string => text.charAt(0).toUpperCase() + text.slice(1)

/** Formats any input value for an error message, truncated to a readable length. */
export function showValue(value: unknown, charactersMax = 120): string {
  // JSON would show NaN and Infinity as null.
  if (typeof value === 'number') return String(value)
  if (typeof value === 'bigint') return `the bigint ${value}`.slice(0, charactersMax)
  try {
    return (JSON.stringify(value) ?? String(value)).slice(0, charactersMax)
  } catch {
    // The value contains a bigint or a circular reference.
    return (typeof value === 'object' ? 'an object that is not JSON' : String(value)).slice(0, charactersMax)
  }
}

/** Converts a list of objects, a common query result, to a table. Returns null for anything else. */
export function tableOf(value: unknown): {
  readonly columns: readonly string[]
  readonly rows: readonly Readonly<Record<string, unknown>>[]
} | null {
  const isTable =
    Array.isArray(value) &&
    value.length > 0 &&
    value.every(row => typeof row === 'object' && row !== null && !Array.isArray(row))
  if (!isTable) return null
  return { columns: [...new Set(value.flatMap(row => Object.keys(row)))], rows: value }
}

/** Puts a label, such as a file's name, before a message that does not contain it yet. */
export const labelled = (label: string, text: string): string =>
  text.includes(label) ? text : `${label}: ${text}`
