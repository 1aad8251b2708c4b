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

/** Returns an issue for each top-level field that the schema refuses. */
export function refusedFields(
  schema: StandardSchemaV1,
  data: unknown,
): ReadonlyMap<string, StandardSchemaV1.Issue> {
  try {
    const { issues = [] } = validateSync(schema, data, 'an event schema')
    return new Map(
      [...issues].flatMap(issue => {
        const [part] = issue.path ?? []
        return part === undefined
          ? []
          : [[String(typeof part === 'object' ? part.key : part), issue] as const]
      }),
    )
  } catch (error) {
    // A schema may rely on a field that every real record has. If it throws for a whole record, that is reported.
    if (hasCode(error, 'AGGREGATE_FAILED')) return new Map()
    throw error
  }
}

/** Returns the shapes that a value of this type can have, apart from null. */
function variantsOf({ shape }: StoredType): readonly Shape[] {
  if (shape.type === 'or' || shape.type === 'except' || shape.type === 'default')
    return variantsOf(shape.inner)
  if (shape.type === 'union' || shape.type === 'intersection') return shape.parts.flatMap(variantsOf)
  return [shape]
}

/** Returns results of `typeof`. A shape that only a function knows may take a string. */
function typeNamesOf(shape: Shape): readonly string[] {
  if (shape.type === 'basic') return shape.name === 'undefined' ? [] : [shape.name]
  if (shape.type === 'values') return shape.values.flatMap(value => (value == null ? [] : typeof value))
  return shape.type === 'object' || shape.type === 'list' ? ['object'] : ['string']
}

const knownFields = new WeakMap<StandardSchemaV1, SchemaFields>()

export const fieldsOf = (schema: StandardSchemaV1): SchemaFields =>
  knownFields.getOrInsertComputed(schema, describeFields)

function describeFields(schema: StandardSchemaV1): SchemaFields {
  const described = variantsOf(typeOf(schema)).flatMap(shape =>
    shape.type === 'object' ? [...shape.fields] : [],
  )
  const required = new Set(refusedFields(schema, {}).keys())
  const kinds = new Map<string, FieldKind>()
  for (const [name, fields] of Map.groupBy(described, ([found]) => found)) {
    const types = fields.flatMap(([, type]) => variantsOf(type)).flatMap(typeNamesOf)
    if (types.length > 0 && types.every(type => ['number', 'boolean', 'object'].includes(type)))
      kinds.set(name, types.every(type => type === 'boolean') ? 'boolean' : 'json')
  }
  return {
    names: new Set([...required, ...described.map(([name]) => name)]),
    required,
    kindOf: name => kinds.get(name) ?? 'text',
  }
}
