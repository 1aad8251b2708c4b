// Finds the fields of an object that glyn-node does not read. A node does not check types, so a misspelt field would
// otherwise switch a feature off unnoticed. `api/input/unknown-fields.ts` adds suggestions and formats the messages.

/** The keys of all members of a union. */
type KeysOf<Value> = Value extends unknown ? keyof Value : never

/** Lists every field of a type, so that the compiler reports a missing one. A nested list checks the field's value too. */
export type FieldNames<Value> = { readonly [Name in KeysOf<Value>]: true | AnyFieldNames }

export interface AnyFieldNames {
  readonly [name: string]: true | AnyFieldNames
}

/** A field that has no effect. It contains no values, and can be sent between threads. */
export interface UnknownField {
  /** Names the object that has the field, such as `upcast.Paid` or `every()`. It is empty for a definition itself. */
  readonly within: string
  readonly name: string
  /** The fields that the object may have. */
  readonly known: readonly string[]
  /** True in a class instance, whose other members are usually helpers. Such a field counts only if it looks misspelt. */
  readonly isClassMember: boolean
}

const none: readonly UnknownField[] = Object.freeze([])

/**
 * Returns the enumerable fields of `value`, or of its items, that `names` does not list. Names that begin with `_` belong
 * to the application. Commands pass through this function, so it creates no lists unless it finds something.
 */
export function findUnknownFields(
  value: unknown,
  names: AnyFieldNames,
  within = '',
): readonly UnknownField[] {
  if (typeof value !== 'object' || value === null) return none
  let found = none
  if (Array.isArray(value)) {
    for (const item of value) found = withMore(found, findUnknownFields(item, names, within))
    return found
  }
  for (const name in value) {
    const nested = Object.hasOwn(names, name) ? names[name] : undefined
    if (nested === true) continue
    const inner = within === '' ? name : `${within}.${name}`
    found = withMore(
      found,
      nested === undefined
        ? asUnknown(name, { value, names, within })
        : findUnknownFields((value as Record<string, unknown>)[name], nested, inner),
    )
  }
  return found
}

/** Returns the methods of a class instance that `names` does not list. Methods are not enumerable. */
export const findUnknownMethods = (value: object, names: AnyFieldNames): readonly UnknownField[] =>
  classesOf(value)
    .flatMap(prototype => Object.getOwnPropertyNames(prototype))
    .filter(name => name !== 'constructor' && !Object.hasOwn(names, name))
    .flatMap(name => asUnknown(name, { value, names, within: '' }))

function asUnknown(
  name: string,
  {
    value,
    names,
    within,
  }: { readonly value: object; readonly names: AnyFieldNames; readonly within: string },
): readonly UnknownField[] {
  if (name.startsWith('_')) return none
  // A name such as `~types` exists only for the compiler.
  const known = Object.keys(names).filter(one => !one.startsWith('~'))
  return [{ within, name, known, isClassMember: classesOf(value).length > 0 }]
}

/** Returns the prototypes of the value's class and its base classes, except that of `Object`. */
function classesOf(value: object): readonly object[] {
  const prototype = Object.getPrototypeOf(value) as object | null
  if (prototype === null || Object.getPrototypeOf(prototype) === null) return []
  return [...(Object.hasOwn(prototype, 'constructor') ? [prototype] : []), ...classesOf(prototype)]
}

/** Concatenates two results, and returns one of them unchanged if the other is empty. */
export const withMore = (
  found: readonly UnknownField[],
  more: readonly UnknownField[],
): readonly UnknownField[] => (more.length === 0 ? found : found.length === 0 ? more : [...found, ...more])

/** The symbol is registered, because an application's files may import another copy of this package than the node. */
const dropped = Symbol.for('glyn-node.droppedFields')

/**
 * Records on `result` which fields of its input a function has dropped. Functions such as `every` and `postgresLog`
 * have no log, so the node that receives their result reports the fields. The record is invisible to JSON and to
 * comparisons.
 */
export const noteDroppedFields = <Result extends object>(
  result: Result,
  fields: readonly UnknownField[],
): Result => (fields.length === 0 ? result : Object.defineProperty(result, dropped, { value: fields }))

/** Returns what {@link noteDroppedFields} has recorded. */
export const droppedFieldsOf = (result: unknown): readonly UnknownField[] =>
  (result as { readonly [dropped]?: readonly UnknownField[] } | null | undefined)?.[dropped] ?? none

/** The unknown fields of one definition or call, which `owner` names: `process hold`, or `execute()`. */
export interface OwnedFields {
  readonly owner: string
  readonly fields: readonly UnknownField[]
}

/** Remembers unknown fields that are seen only while code runs. */
export interface SeenFields {
  /** Returns the fields that were not seen before. */
  add(owner: string, fields: readonly UnknownField[]): readonly UnknownField[]
  of(owner: string): readonly UnknownField[]
  forget(owner: string): void
  list(): readonly OwnedFields[]
}

/** Names may come from data, as in `{ ...request.body }`, so their number is limited. */
const seenPerOwnerMax = 20

export function createSeenFields(): SeenFields {
  const seen = new Map<string, readonly UnknownField[]>()
  return {
    add(owner, fields) {
      const before = seen.get(owner) ?? none
      const added = fields
        .filter(({ within, name }) => !before.some(one => one.name === name && one.within === within))
        .slice(0, seenPerOwnerMax - before.length)
      seen.set(owner, withMore(before, added))
      return added
    },
    of: owner => seen.get(owner) ?? none,
    forget: owner => void seen.delete(owner),
    list: () => [...seen].map(([owner, fields]) => ({ owner, fields })),
  }
}
