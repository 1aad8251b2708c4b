// Compares the state that the old code replays with the one that the new code replays.

export interface StateDifference {
  readonly path: readonly PropertyKey[]
  readonly before: unknown
  readonly after: unknown
}

/** A state with a circular reference is compared only to this depth. */
const depthMax = 100

export interface Comparing {
  readonly isFieldName: (key: string) => boolean
  /** Counts the compared values. */
  visited: number
}

/**
 * Returns the first value that changed or disappeared, or null. A new field is no difference. A new key that is data,
 * as in an object of items by id, is one.
 */
export function stateDifference(
  before: unknown,
  after: unknown,
  comparing: Comparing,
  ancestors: unknown[] = [],
): StateDifference | null {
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
  if (ancestors.length >= depthMax || ancestors.includes(before)) return null
  const [old, next] = [partsOf(before), partsOf(after)]
  const hasFields = isRecord(before)
  ancestors.push(before)
  for (const key of keysOf(old, next)) {
    const part = ownPart(old, key)
    if (hasFields && part === undefined && comparing.isFieldName(String(key))) {
      comparing.visited += 1
      continue
    }
    const found = stateDifference(part, ownPart(next, key), comparing, ancestors)
    if (found !== null) return { ...found, path: [key, ...found.path] }
  }
  ancestors.pop()
  return null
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
