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
  /** Only a function knows the type, as with `z.custom`. */
  | { readonly type: 'checked'; readonly check: (value: unknown) => unknown }
  /** Adds `undefined` or `null` to a type, or removes them from it. */
  | { readonly type: 'or' | 'except'; readonly values: readonly unknown[]; readonly inner: StoredType }
  | { readonly type: 'default'; readonly inner: StoredType; readonly create: () => unknown }
  | ObjectShape
  | ListShape
  | { readonly type: 'union' | 'intersection'; readonly parts: readonly StoredType[] }
  /** The schema takes any input, and converts it to `inner`, as `z.preprocess` does. */
  | { readonly type: 'converted'; readonly inner: StoredType; readonly schema: StandardSchemaV1 }
  /** The schema's structure is unknown, so only its issues can be read. */
  | { readonly type: 'opaque'; readonly schema: StandardSchemaV1 }

export interface ObjectShape {
  readonly type: 'object'
  readonly fields: ReadonlyMap<string, StoredType>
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
  readonly #describe: () => Shape
  #shape: Shape | undefined

  constructor(describe: () => Shape, schema?: StandardSchemaV1) {
    this.#describe = describe
    this.schema = schema
  }

  get shape(): Shape {
    this.#shape ??= this.#describe()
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
export function convertedBy(convert: unknown): Shape {
  if (convert === Number) return { type: 'basic', name: 'number' }
  return convert === Boolean ? { type: 'basic', name: 'boolean' } : present
}

/** A record whose keys are listed has those fields. */
export function recordOf(keys: Iterable<unknown> | undefined, value: StoredType, isPartial: boolean): Shape {
  if (keys === undefined) return { type: 'object', fields: new Map(), others: [{ value }] }
  const field = isPartial ? typeWith(optional(value)) : value
  return { type: 'object', fields: new Map(Array.from(keys, key => [String(key), field])), others: [] }
}

export function objectOf(
  fields: Readonly<Record<string, StandardSchemaV1>>,
  rest: StandardSchemaV1 | undefined,
  typeOf: TypeOf,
): Shape {
  return {
    type: 'object',
    fields: new Map(Object.entries(fields).map(([name, field]) => [name, typeOf(field)])),
    others: rest === undefined ? [] : [{ value: typeOf(rest) }],
  }
}

/** Returns the values of an enum, or of a union of literals. */
export function listedValues({ shape }: StoredType): readonly unknown[] | undefined {
  if (shape.type !== 'union') return shape.type === 'values' ? shape.values : undefined
  const lists = shape.parts.map(listedValues)
  return lists.includes(undefined) ? undefined : lists.flat()
}
