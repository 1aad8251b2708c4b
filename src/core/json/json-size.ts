// Adds up the size of a value before it is encoded. A value may refer to one string or object many times, so a megabyte in
// memory can become a gigabyte of JSON, and encoding it to learn its size would abort the process.
import { GlynError } from '../errors.ts'
import { utf8Length } from '../limits.ts'

/** This much is safe to encode. It is above the limit of every input, so an exact check can follow. */
const encodedBytesMax = 4 * 1024 * 1024

/**
 * Returns a lower bound of the bytes in the JSON of a value. It stops counting soon after `bytesMax`. A value that cannot
 * be encoded counts as 0, so that its encoder reports the real cause.
 */
export function leastJsonBytes(value: unknown, bytesMax: number): number {
  const ancestors: object[] = []
  let bytes = 0

  function add(given: unknown, key: string): void {
    const part = hasToJson(given) ? given.toJSON(key) : given
    if (part === undefined || typeof part === 'function') return
    bytes += key.length + (typeof part === 'string' ? part.length + 2 : 1)
    if (typeof part !== 'object' || part === null) return
    ancestors.push(part)
    // Listing the keys of a typed array would itself exhaust the memory.
    if (ArrayBuffer.isView(part)) bytes += part.byteLength
    else if (Array.isArray(part))
      for (let at = 0; at < part.length && bytes <= bytesMax; at += 1) add(part[at] ?? null, '')
    else
      for (const name of Object.keys(part))
        if (bytes <= bytesMax) add((part as Record<string, unknown>)[name], name)
    if (bytes <= bytesMax) ancestors.pop()
  }

  try {
    add(value, '')
  } catch {
    // The stack has overflowed, or a getter has thrown.
    return 0
  }
  const isCircular = ancestors.length > 1 && new Set(ancestors).size < ancestors.length
  return isCircular ? 0 : bytes
}

const hasToJson = (value: unknown): value is { toJSON(key: string): unknown } =>
  typeof value === 'object' && typeof (value as { readonly toJSON?: unknown } | null)?.toJSON === 'function'

/**
 * Throws MESSAGE_TOO_LARGE if the value is too large to be encoded safely. The caller must still check the encoded value
 * against `bytesMax`. `what` ends with its verb, as in "command Send has".
 */
export function checkEncodable(what: string, value: unknown, bytesMax: number): void {
  if (leastJsonBytes(value, encodedBytesMax) <= encodedBytesMax) return
  throw new GlynError('MESSAGE_TOO_LARGE', `${what} more than ${encodedBytesMax} bytes; allowed: ${bytesMax}`)
}

/** Returns the size of the value's JSON, such as "1048600 bytes", if it exceeds `bytesMax`. Throws like `JSON.stringify`. */
export function sizeAbove(value: object, bytesMax: number): string | undefined {
  if (leastJsonBytes(value, encodedBytesMax) > encodedBytesMax) return `more than ${encodedBytesMax} bytes`
  const bytes = utf8Length(JSON.stringify(value), bytesMax)
  return bytes > bytesMax ? `${bytes} bytes` : undefined
}
