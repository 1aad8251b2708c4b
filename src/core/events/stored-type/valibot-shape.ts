// Reads the structure of a schema of Valibot.
import type { StandardSchemaV1 } from '@standard-schema/spec'
import { withDefault } from './fill.ts'
import {
  checkedBy,
  convertedBy,
  listedValues,
  objectOf,
  optional,
  present,
  recordOf,
  type Shape,
  type StoredType,
  type TypeOf,
  typeWith,
} from './stored-type.ts'

/** A schema, or an action of a pipe. Its `type` says which fields it has. A pipe has those of its first schema. */
interface Item extends StandardSchemaV1, Readonly<Record<'wrapped' | 'item' | 'key' | 'value', Item>> {
  readonly kind: string
  readonly type?: string
  readonly pipe?: readonly Item[]
  readonly entries: Readonly<Record<string, Item>>
  readonly items: readonly Item[]
  readonly rest?: Item
  readonly options: readonly Item[]
  readonly literal: unknown
  readonly default: unknown
  readonly operation?: unknown
  readonly check: (value: unknown) => unknown
  readonly requirement: (value: unknown) => unknown
  readonly getter: () => Item
  '~run'(dataset: Dataset, config: object): Dataset
}

interface Dataset {
  readonly typed: boolean
  readonly value: unknown
  readonly issues?: unknown
}

/** Returns undefined for a wrapper that hides the schema, and for a schema that depends on the data. */
export function valibotShape(standard: StandardSchemaV1, typeOf: TypeOf): Shape | undefined {
  const schema = standard as Item
  const { type, wrapped } = schema
  // A rest of `never` only forbids spare fields, which fit.
  const rest = schema.rest?.type === 'never' ? undefined : schema.rest
  switch (type) {
    case undefined:
      return undefined
    case 'any':
    case 'unknown':
      return pipeShape(schema, typeOf)
    case 'string':
    case 'number':
    case 'boolean':
      return { type: 'basic', name: type }
    case 'literal':
      return { type: 'values', values: [schema.literal] }
    case 'enum':
    case 'picklist':
      return { type: 'values', values: schema.options }
    case 'null':
      return { type: 'values', values: [null] }
    case 'undefined':
    case 'void':
      return { type: 'values', values: [undefined] }
    case 'never':
      return { type: 'values', values: [] }
    case 'custom':
      return { type: 'checked', check: schema.check }
    case 'optional':
    case 'exact_optional':
    case 'undefinedable':
      return omittable(schema, typeOf(wrapped))
    case 'nullable':
      return { type: 'or', values: [null], inner: typeOf(wrapped) }
    case 'nullish':
      return omittable(schema, typeWith({ type: 'or', values: [null], inner: typeOf(wrapped) }))
    case 'non_optional':
      return { type: 'except', values: [undefined], inner: typeOf(wrapped) }
    case 'non_nullable':
      return { type: 'except', values: [null], inner: typeOf(wrapped) }
    case 'non_nullish':
      return { type: 'except', values: [undefined, null], inner: typeOf(wrapped) }
    case 'lazy':
      return schema.getter.length === 0 ? typeOf(schema.getter()).shape : undefined
    case 'object':
    case 'loose_object':
    case 'strict_object':
    case 'object_with_rest':
      return objectOf(schema.entries, rest, typeOf)
    case 'record':
      return recordOf(listedValues(typeOf(schema.key)), typeOf(schema.value), true)
    case 'array':
      return { type: 'list', items: [], rest: typeOf(schema.item) }
    case 'tuple':
    case 'loose_tuple':
    case 'strict_tuple':
    case 'tuple_with_rest':
      return { type: 'list', items: schema.items.map(typeOf), rest: rest && typeOf(rest) }
    case 'union':
    case 'variant':
      return { type: 'union', parts: schema.options.map(typeOf) }
    case 'intersect':
      return { type: 'intersection', parts: schema.options.map(typeOf) }
    default:
      return checkedBy(schema)
  }
}

const omittable = ({ default: given }: Item, inner: StoredType): Shape =>
  given === undefined ? optional(inner) : withDefault(inner, given)

const itemsOf = (item: Item): readonly Item[] => item.pipe?.flatMap(itemsOf) ?? [item]

const onlyForTypes: readonly unknown[] = ['readonly', 'brand', 'flavor']

/** If a pipe takes any input, its later items say what the value is. */
function pipeShape(schema: Item, typeOf: TypeOf): Shape {
  const later = itemsOf(schema).slice(1)
  const target = later.find(({ kind }) => kind === 'schema')
  if (target !== undefined) {
    const steps = later.slice(0, later.indexOf(target)).filter(({ kind }) => kind === 'transformation')
    const convert = (value: unknown) =>
      steps.reduce<Dataset>((dataset, step) => step['~run'](dataset, {}), { typed: true, value })
    return { type: 'converted', inner: typeOf(target), schema, convert }
  }
  const action = later.find(({ kind, type }) => kind === 'transformation' && !onlyForTypes.includes(type))
  switch (action?.type) {
    case undefined:
      return { type: 'any' }
    case 'guard':
      return { type: 'checked', check: action.requirement }
    case 'to_number':
      return convertedBy(Number, schema)
    case 'to_boolean':
      return convertedBy(Boolean, schema)
    case 'transform':
    case 'raw_transform':
      return convertedBy(action.operation, schema)
    default:
      return present
  }
}
