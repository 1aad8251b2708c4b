// The type that a schema gives to stored data, in one form for all libraries. It is the schema's input type, without
// limits and without repairs such as `catch`. A library's issues cannot tell that: a repair raises none, and one issue
// hides others.
import type { StandardSchemaV1 } from '@standard-schema/spec'
import { validateInput, validateSync } from '../../json/schema-issues.ts'

/** A missing field counts as the value `undefined`, because code reads it as that. */
export type Shape =
  | { readonly type: 'any' }
  /** `name` is a result of `typeof`. */
  | { readonly type: 'basic'; readonly name: string }
  | { readonly type: 'values'; readonly values: readonly unknown[] }
  /** Only a function knows the type, as with `z.custom`. With `mayBeMissing`, it alone decides on a missing value too. */
  | { readonly type: 'checked'; readonly check: (value: unknown) => unknown; readonly mayBeMissing?: true }
  /** The schema passes any input through a function. The value may be missing if that function takes `undefined`. */
  | { readonly type: 'transformed'; readonly schema: StandardSchemaV1 }
  /** Adds `undefined` or `null` to a type, or removes them from it. */
  | { readonly type: 'or' | 'except'; readonly values: readonly unknown[]; readonly inner: StoredType }
  | DefaultShape
  | ObjectShape
  | ListShape
  | { readonly type: 'union' | 'intersection'; readonly parts: readonly StoredType[] }
  | ConvertedShape
  /** The schema's structure is unknown, so only its issues can be read. */
  | { readonly type: 'opaque'; readonly schema: StandardSchemaV1 }

/** The schema takes any input, and converts it to `inner`, as `z.preprocess` does. */
export interface ConvertedShape {
  readonly type: 'converted'
  readonly inner: StoredType
  readonly schema: StandardSchemaV1
  /** Runs only the conversion. ArkType's cannot run alone. */
  readonly convert?: (value: unknown) => { readonly value?: unknown; readonly issues?: unknown }
}

export interface DefaultShape {
  readonly type: 'default'
  readonly inner: StoredType
  /** Returns the value to store, or undefined if there is none. */
  readonly create: () => unknown
  /** Whether there is no value to store. New events then lack the field, so it is optional. */
  readonly isEmpty: boolean
}

export interface ObjectShape {
  readonly type: 'object'
  readonly fields: ReadonlyMap<string, StoredType>
  /** The same fields, because a list is faster to iterate. */
  readonly fieldList: readonly { readonly name: string; readonly type: StoredType }[]
  /** A fast check of the library. If it fails, the object may still fit. */
  readonly surelyFits?: ((object: object) => boolean) | undefined
  /** The types of further fields: of all, or of those whose names pass `names`. Any other field is spare. */
  readonly others: readonly { readonly value: StoredType; readonly names?: StandardSchemaV1 | undefined }[]
}

export interface ListShape {
  readonly type: 'list'
  /** The leading items of a tuple. */
  readonly items: readonly StoredType[]
  /** Without it, further items are spare. */
  readonly rest?: StoredType | undefined
  /** The items that follow the rest. */
  readonly last?: readonly StoredType[] | undefined
}

/** Its shape is read when data first reaches it, because a recursive schema may create parts indefinitely. */
export class StoredType {
  /** Undefined if the library has no schema for this part. */
  readonly schema: StandardSchemaV1 | undefined
  /** The name of a `basic` shape, once the shape has been read. */
  basicName: string | undefined
  readonly #describe: () => Shape
  #shape: Shape | undefined

  constructor(describe: () => Shape, schema?: StandardSchemaV1) {
    this.#describe = describe
    this.schema = schema
  }

  get shape(): Shape {
    if (this.#shape !== undefined) return this.#shape
    this.#shape = this.#describe()
    if (this.#shape.type === 'basic') this.basicName = this.#shape.name
    return this.#shape
  }
}

export type TypeOf = (schema: StandardSchemaV1) => StoredType

export const typeWith = (shape: Shape): StoredType => new StoredType(() => shape)

export const optional = (inner: StoredType): Shape => ({ type: 'or', values: [undefined], inner })

/** Whether the library finds no issue. Throws AGGREGATE_FAILED if the schema throws or is asynchronous. */
export const accepts = (schema: StandardSchemaV1, value: unknown): boolean =>
  validateSync(schema, value, 'its schema', validateInput).issues === undefined

export const checkedBy = (schema: StandardSchemaV1): Shape => ({
  type: 'checked',
  check: value => accepts(schema, value),
})

/** Any value, but not a missing one. */
export const present: Shape = { type: 'except', values: [undefined], inner: typeWith({ type: 'any' }) }

/** The shape of a schema that takes any input, and passes it through a function. */
export function convertedBy(convert: unknown, schema: StandardSchemaV1): Shape {
  if (convert === Number) return { type: 'basic', name: 'number' }
  if (convert === Boolean) return { type: 'basic', name: 'boolean' }
  return convert === String ? present : { type: 'transformed', schema }
}

export function objectWith(
  entries: Iterable<readonly [string, StoredType]>,
  others: ObjectShape['others'],
): ObjectShape {
  const fields = new Map(entries)
  return { type: 'object', fields, fieldList: Array.from(fields, ([name, type]) => ({ name, type })), others }
}

/** A record whose keys are listed has those fields. */
export function recordOf(keys: Iterable<unknown> | undefined, value: StoredType, isPartial: boolean): Shape {
  if (keys === undefined) return objectWith([], [{ value }])
  const field = isPartial ? typeWith(optional(value)) : value
  return objectWith(
    Array.from(keys, key => [String(key), field]),
    [],
  )
}

export function objectOf(
  fields: Readonly<Record<string, StandardSchemaV1>>,
  rest: StandardSchemaV1 | undefined,
  typeOf: TypeOf,
): Shape {
  const entries = Object.entries(fields).map(([name, field]) => [name, typeOf(field)] as const)
  return objectWith(entries, rest === undefined ? [] : [{ value: typeOf(rest) }])
}

/** Returns the values of an enum, or of a union of literals. */
export function listedValues({ shape }: StoredType): readonly unknown[] | undefined {
  if (shape.type !== 'union') return shape.type === 'values' ? shape.values : undefined
  const lists = shape.parts.map(listedValues)
  return lists.includes(undefined) ? undefined : lists.flat()
}
