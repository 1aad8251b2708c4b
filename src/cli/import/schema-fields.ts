// Learns from an event's schema which fields it has, and which of them take something other than a string.
import type { StandardSchemaV1 } from '@standard-schema/spec'
import type { AnyAggregate } from '../../core/aggregate/aggregate.ts'
import { hasCode } from '../../core/errors.ts'
import type { Shape, StoredType } from '../../core/events/stored-type/stored-type.ts'
import { typeOf } from '../../core/events/stored-type/type-of.ts'
import { currentVersion } from '../../core/events/upcast.ts'
import { validateSync } from '../../core/json/schema-issues.ts'

export type FieldKind = 'text' | 'boolean' | 'json'

export interface SchemaFields {
  /** A schema of an unknown library reveals only its required fields. */
  readonly names: ReadonlySet<string>
  readonly required: ReadonlySet<string>
  /** Returns `text` unless the field is known to take no string. */
  kindOf(name: string): FieldKind
  /** The fields that would coerce null, as `z.coerce.date()` makes it 1970, or that refuse it. */
  readonly notNull: ReadonlySet<string>
  readonly withDefault: ReadonlySet<string>
}

/** An older version of an event has no schema. */
export function schemaOf(
  definitions: ReadonlyMap<string, AnyAggregate>,
  {
    aggregate,
    type,
    version,
  }: { readonly aggregate: { readonly type: string }; readonly type: string; readonly version: number },
): StandardSchemaV1 | undefined {
  const definition = definitions.get(aggregate.type)
  const schemas =
    definition && version === currentVersion(definition, type) ? definition.eventSchemas : undefined
  return schemas !== undefined && Object.hasOwn(schemas, type) ? schemas[type] : undefined
}

/** A schema may rely on a field that every real record has. If it throws for a whole record, that is reported. */
function tryValidate(schema: StandardSchemaV1, data: unknown): StandardSchemaV1.Result<unknown> | undefined {
  try {
    return validateSync(schema, data, 'an event schema')
  } catch (error) {
    if (hasCode(error, 'AGGREGATE_FAILED')) return undefined
    throw error
  }
}

/** Returns an issue for each top-level field that the schema refuses. */
export function refusedFields(
  schema: StandardSchemaV1,
  data: unknown,
): ReadonlyMap<string, StandardSchemaV1.Issue> {
  return new Map(
    [...(tryValidate(schema, data)?.issues ?? [])].flatMap(issue => {
      const [part] = issue.path ?? []
      return part === undefined ? [] : [[String(typeof part === 'object' ? part.key : part), issue] as const]
    }),
  )
}

/** Returns the shapes of a type and of all its alternatives, including those that only wrap another. */
function shapesOf({ shape }: StoredType): readonly Shape[] {
  if (shape.type === 'or' || shape.type === 'except' || shape.type === 'default')
    return [shape, ...shapesOf(shape.inner)]
  return shape.type === 'union' || shape.type === 'intersection' ? shape.parts.flatMap(shapesOf) : [shape]
}

function mayMeanNull(shape: Shape): boolean {
  if (shape.type === 'or' || shape.type === 'values') return shape.values.includes(null)
  return shape.type === 'converted' || shape.type === 'opaque'
}

/** Whether the schema of a field returns null unchanged. */
function keepsNull({ schema }: StoredType): boolean {
  const result = schema && tryValidate(schema, null)
  return result !== undefined && result.issues === undefined && result.value === null
}

/** Returns results of `typeof`. A shape that only a function knows may take a string. */
function typeNamesOf(shape: Shape): readonly string[] {
  if (shape.type === 'or' || shape.type === 'except' || shape.type === 'default') return []
  if (shape.type === 'basic') return shape.name === 'undefined' ? [] : [shape.name]
  if (shape.type === 'values') return shape.values.flatMap(value => (value == null ? [] : typeof value))
  return shape.type === 'object' || shape.type === 'list' ? ['object'] : ['string']
}

const knownFields = new WeakMap<StandardSchemaV1, SchemaFields>()

export const fieldsOf = (schema: StandardSchemaV1): SchemaFields =>
  knownFields.getOrInsertComputed(schema, describeFields)

function describeFields(schema: StandardSchemaV1): SchemaFields {
  const described = shapesOf(typeOf(schema)).flatMap(shape =>
    shape.type === 'object' ? [...shape.fields] : [],
  )
  const required = new Set(refusedFields(schema, {}).keys())
  const kinds = new Map<string, FieldKind>()
  const notNull = new Set<string>()
  const withDefault = new Set<string>()
  for (const [name, fields] of Map.groupBy(described, ([found]) => found)) {
    const shapes = fields.flatMap(([, type]) => shapesOf(type))
    if (!shapes.some(mayMeanNull) && !fields.some(([, type]) => keepsNull(type))) notNull.add(name)
    if (shapes.some(({ type }) => type === 'default')) withDefault.add(name)
    const types = shapes.flatMap(typeNamesOf)
    if (types.length > 0 && types.every(type => ['number', 'boolean', 'object'].includes(type)))
      kinds.set(name, types.every(type => type === 'boolean') ? 'boolean' : 'json')
  }
  return {
    names: new Set([...required, ...described.map(([name]) => name)]),
    required,
    notNull,
    withDefault,
    kindOf: name => kinds.get(name) ?? 'text',
  }
}
