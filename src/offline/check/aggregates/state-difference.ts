// Compares the state that the old code replays with the one that the new code replays.
import { isTemporal } from '../../../core/state/is-temporal.ts'

export interface StateDifference {
  readonly path: readonly PropertyKey[]
  readonly before: unknown
  readonly after: unknown
}

/** A value, and where it is in a state. The whole state has no parent. */
export interface StatePart {
  readonly value: unknown
  readonly parent?: StatePart
  readonly key?: PropertyKey
  /** False if the key is data, such as an index or an id. */
  readonly isField?: boolean
}

/** A state with a circular reference is compared only to this depth. */
const depthMax = 100

export interface Comparing {
  readonly isFieldName: (key: string) => boolean
  /** Counts the compared values. */
  visited: number
  /** Collects the fields that only the old state has. */
  readonly gone: StatePart[]
  /** Collects the fields that only the new state has. */
  readonly added: StatePart[]
}

/**
 * Returns the first value that changed, or null. A field that only one state has is collected instead. A new or missing
 * key that is data, as in an object of items by id, is a change.
 */
export function stateDifference(
  old: StatePart,
  after: unknown,
  comparing: Comparing,
): StateDifference | null {
  const { value: before } = old
  comparing.visited += 1
  if (before === after || Object.is(before, after)) return null
  if (
    !isObject(before) ||
    !isObject(after) ||
    tagOf(before) !== tagOf(after) ||
    sizeOf(before) !== sizeOf(after)
  )
    return { path: [], before, after }
  if (before instanceof Date)
    return Object.is(before.getTime(), (after as Date).getTime()) ? null : { path: [], before, after }
  if (isTemporal(before)) return String(before) === String(after) ? null : { path: [], before, after }
  if (isCircular(old)) return null
  const [oldParts, newParts] = [partsOf(before), partsOf(after)]
  const isField = hasFields(before, comparing)
  let first: StateDifference | null = null
  for (const key of keysOf(oldParts, newParts)) {
    const [value, next] = [ownPart(oldParts, key), ownPart(newParts, key)]
    const part = { value, parent: old, key, isField }
    if (value === undefined && isRecord(before) && comparing.isFieldName(String(key))) {
      comparing.visited += 1
      if (next !== undefined) comparing.added.push({ ...part, value: next })
    } else if (next === undefined && isField && value !== undefined) comparing.gone.push(part)
    else {
      const found = stateDifference(part, next, comparing)
      first ??= found && { ...found, path: [key, ...found.path] }
    }
  }
  return first
}

/** Returns the plain values and empty collections in a part. */
export function leavesOf(part: StatePart, comparing: Comparing): readonly StatePart[] {
  const { value } = part
  comparing.visited += 1
  const entries = isObject(value) && !isCircular(part) ? Object.entries(partsOf(value)) : []
  if (entries.length === 0) return [part]
  const isField = hasFields(value, comparing)
  return entries.flatMap(([key, inner]) =>
    inner === undefined ? [] : leavesOf({ value: inner, parent: part, key, isField }, comparing),
  )
}

/** An id may happen to be a word of the source code, so one key that is data makes all keys of its object data. */
const hasFields = (value: unknown, { isFieldName }: Comparing): boolean =>
  isRecord(value) && Object.keys(value).every(key => isFieldName(key))

function isCircular({ value, parent }: StatePart): boolean {
  for (let depth = 1, above = parent; above !== undefined; depth += 1, above = above.parent)
    if (depth >= depthMax || above.value === value) return true
  return false
}

const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null

const tagOf = (value: object): string => Object.prototype.toString.call(value)

export const isRecord = (value: unknown): value is Readonly<Record<string, unknown>> =>
  isObject(value) && tagOf(value) === '[object Object]'

export const ownPart = (value: object, key: PropertyKey): unknown =>
  Object.hasOwn(value, key) ? (value as Record<PropertyKey, unknown>)[key] : undefined

/** The size of a collection. A record has none, because it may gain fields. */
function sizeOf(value: object): number | null {
  if (Array.isArray(value)) return value.length
  return value instanceof Set || value instanceof Map ? value.size : null
}

function partsOf(value: object): object {
  if (value instanceof Set) return [...value]
  return value instanceof Map
    ? Object.fromEntries([...value].map(([key, part]) => [String(key), part]))
    : value
}

function keysOf(old: object, next: object): Iterable<PropertyKey> {
  if (Array.isArray(old)) return old.keys()
  const keys = Object.keys(old)
  for (const key of Object.keys(next)) if (!Object.hasOwn(old, key)) keys.push(key)
  return keys
}
