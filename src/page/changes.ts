// Computes the JSON diff between two states of an aggregate. Pure.

export interface Change {
  /** A path such as `status` or `lines[2].price`. Empty for the root. */
  readonly path: string
  /** Undefined if the value was added. */
  readonly before: unknown
  /** Undefined if the value was removed. */
  readonly after: unknown
}

type Members = Readonly<Record<string, unknown>>

const isMembers = (value: unknown): value is Members =>
  typeof value === 'object' && value !== null && !Array.isArray(value)

const nameOf = (path: string, key: string): string =>
  /^[\p{L}_$][\p{L}\p{N}_$-]*$/u.test(key)
    ? `${path}${path === '' ? '' : '.'}${key}`
    : `${path}[${JSON.stringify(key)}]`

/** Recurses while both values have the same shape. Changes follow the newer value's key order, with removals last. */
export function changesBetween(before: unknown, after: unknown, path = ''): readonly Change[] {
  if (isMembers(before) && isMembers(after)) {
    const keys = new Set([...Object.keys(after), ...Object.keys(before)])
    const memberOf = (members: Members, key: string): unknown =>
      Object.hasOwn(members, key) ? members[key] : undefined
    return [...keys].flatMap(key =>
      changesBetween(memberOf(before, key), memberOf(after, key), nameOf(path, key)),
    )
  }
  if (Array.isArray(before) && Array.isArray(after)) return changesOfList(before, after, path)
  return isSame(before, after) ? [] : [{ path, before, after }]
}

/** Skips the common prefix and suffix, so that inserting an item does not change all others. */
function changesOfList(
  before: readonly unknown[],
  after: readonly unknown[],
  path: string,
): readonly Change[] {
  const shorter = Math.min(before.length, after.length)
  let start = 0
  while (start < shorter && isSame(before[start], after[start])) start += 1
  let end = 0
  while (end < shorter - start && isSame(before.at(-1 - end), after.at(-1 - end))) end += 1
  const old = before.slice(start, before.length - end)
  const now = after.slice(start, after.length - end)
  return Array.from({ length: Math.max(old.length, now.length) }, (_, index) =>
    changesBetween(old[index], now[index], `${path}[${start + index}]`),
  ).flat()
}

/** Both come from JSON. */
const isSame = (a: unknown, b: unknown): boolean => a === b || JSON.stringify(a) === JSON.stringify(b)
