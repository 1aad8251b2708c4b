// Validates stored names: aggregate types, aggregate ids and command ids.

import { GlynError } from '../errors.ts'
import { limits } from '../limits.ts'
import { showValue } from '../text/format.ts'
import type { AggregateKey } from './command.ts'

/** Throws INVALID_ARGUMENT for a key that cannot be stored. */
export function checkAggregateKey(aggregate: AggregateKey): void {
  checkName('aggregate type', aggregate.type)
  checkName('aggregate id', aggregate.id)
}

/**
 * Throws INVALID_ARGUMENT unless `value` is a string of 1 to `limits.nameBytesMax` bytes that has no control characters
 * and survives a UTF-8 round trip. Otherwise, two names could be stored as one and share their events.
 */
export function checkName(field: string, value: unknown): asserts value is string {
  const isFine =
    typeof value === 'string' &&
    value !== '' &&
    (value.length * 3 <= limits.nameBytesMax ||
      new TextEncoder().encode(value).length <= limits.nameBytesMax) &&
    !unstorable.test(value)
  if (isFine) return
  if (typeof value === 'number')
    throw new GlynError(
      'INVALID_ARGUMENT',
      `${field} is ${value}, a number; allowed: a string, such as "${value}"`,
    )
  const shown = showValue(value, 80)
  throw new GlynError(
    'INVALID_ARGUMENT',
    `${field} is ${shown}; allowed: a string of 1 to ${limits.nameBytesMax} bytes without control characters, lone surrogates or a byte order mark`,
  )
}

/**
 * Converts a name or an id to text. Numbers, bigints and objects with their own `toString` are allowed. Throws INVALID_ARGUMENT
 * for a mistake, because the node could not tell it from the valid id "undefined" or "[object Object]".
 */
export function toText(field: string, value: unknown): string {
  const hasText =
    typeof value?.toString === 'function' && typeof value !== 'function' && typeof value !== 'symbol'
  const text = hasText ? `${value}` : ''
  const isMistake = typeof value !== 'string' && /^(NaN|undefined|null)$|\[object /.test(text)
  // A lone surrogate has no form in a URL.
  if (text !== '' && !isMistake && !/\p{Cs}/u.test(text)) return text
  throw new GlynError(
    'INVALID_ARGUMENT',
    `${field} is ${showValue(value, 80)}; allowed: a non-empty, well-formed string`,
  )
}

/** A decoder may drop a leading byte order mark. In other positions, the mark is invisible and useless. */
const unstorable = /[\p{Cc}\p{Cs}\uFEFF]/u
