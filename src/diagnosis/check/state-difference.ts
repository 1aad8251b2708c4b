// Compares the state that the old code replays with the one that the new code replays.

export interface StateDifference {
  readonly path: readonly PropertyKey[]
  readonly before: unknown
  readonly after: unknown
}

/** A state with a circular reference is compared only to this depth. */
const depthMax = 100

/**
 * Returns the first value that changed or disappeared, or null. A new field is no difference. A new key that is data,
 * as in an object of items by id, is one.
 */
export function stateDifference(
  before: unknown,
  after: unknown,
  isFieldName: (key: string) => boolean,
  ancestors: readonly unknown[] = [],
): StateDifference | null {
  if (before === after || Object.is(before, after)) return null
  const here = { path: [], before, after }
  if (!isObject(before) || !isObject(after) || tagOf(before) !== tagOf(after)) return here
  if (before instanceof Date) return Object.is(before.getTime(), (after as Date).getTime()) ? null : here
  if (ancestors.length >= depthMax || ancestors.includes(before)) return null
  const [old, next] = [entriesOf(before), entriesOf(after)]
  const isRecord = tagOf(before) === '[object Object]'
  if (!isRecord && old.size !== next.size) return here
  const inside = [...ancestors, before]
  for (const key of new Set([...old.keys(), ...next.keys()])) {
    if (isRecord && old.get(key) === undefined && isFieldName(String(key))) continue
    const found = stateDifference(old.get(key), next.get(key), isFieldName, inside)
    if (found !== null) return { ...found, path: [key, ...found.path] }
  }
  return null
}

const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null

const tagOf = (value: object): string => Object.prototype.toString.call(value)

function entriesOf(value: object): ReadonlyMap<PropertyKey, unknown> {
  if (Array.isArray(value) || value instanceof Set) return new Map([...value].entries())
  if (value instanceof Map) return new Map([...value].map(([key, part]) => [String(key), part]))
  return new Map(Object.entries(value))
}
