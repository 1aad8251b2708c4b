// Finds the changes of a schema that refuse what a running client sends. It compares the structure, and not limits such as a
// minimum, which are business rules.
import type { StandardSchemaV1 } from '@standard-schema/spec'
import { hasCode } from '../../core/errors.ts'
import { toJsonSchema } from '../../core/json/json-schema.ts'
import { issuePath, validateSync } from '../../core/json/schema-issues.ts'
import { isRecord, ownPart } from './aggregates/state-difference.ts'

/** The part of JSON Schema that is compared. */
interface Shape {
  readonly $ref?: string
  readonly type?: string | readonly string[]
  readonly const?: unknown
  readonly enum?: readonly unknown[]
  readonly anyOf?: readonly Shape[]
  readonly oneOf?: readonly Shape[]
  readonly properties?: Readonly<Record<string, Shape>>
  readonly required?: readonly string[]
  readonly additionalProperties?: Shape | boolean
  readonly items?: Shape | boolean
}

/** Each text continues "the command X …". A schema of null stands for a call without data. */
export function breakingChanges(old: StandardSchemaV1 | null, next: StandardSchemaV1): readonly string[] {
  const [before, after] = [old === null ? undefined : toJsonSchema(old), toJsonSchema(next)]
  if (isShape(before) && isShape(after)) return [...new Set(compareShapes(before, after))]
  // Not every library can describe its schemas, but each names the fields that empty data lacks.
  const [missed, missing] = [old === null ? [] : missingFields(old), missingFields(next)]
  if (missed === null || missing === null) return []
  return missing.filter(field => !missed.includes(field)).map(newlyRequired)
}

/** Returns the top-level fields that a schema declares, if its library can describe it. */
export const fieldsOf = (schema: StandardSchemaV1 | undefined): readonly string[] =>
  Object.keys((schema && (toJsonSchema(schema) as Shape))?.properties ?? {})

/** A schema that could not be converted has only a description. */
const isShape = (shape: object | undefined): shape is Shape =>
  shape !== undefined && Object.keys(shape).some(key => key !== 'description')

const newlyRequired = (field: string): string => `now requires ${nameOf(field)}`
const nameOf = (field: string): string => (field === '' ? 'other data' : `the field ${field}`)

/** Returns null if the schema is asynchronous or throws. */
function missingFields(schema: StandardSchemaV1): readonly string[] | null {
  try {
    return [...new Set(validateSync(schema, {}, 'the schema').issues?.map(issuePath))]
  } catch (error) {
    if (hasCode(error, 'AGGREGATE_FAILED')) return null
    throw error
  }
}

/** A recursive schema is compared only to this depth, and a wide one only up to this number of parts. */
const depthMax = 12
const comparisonsMax = 100_000

function compareShapes(oldRoot: Shape, nextRoot: Shape): readonly string[] {
  const open = new Map<Shape, Shape>()
  let comparisons = 0

  /** Every alternative of the old schema needs a new one that accepts it. Otherwise the nearest one is reported. */
  function compare(old: unknown, next: unknown, path: readonly string[]): readonly string[] {
    comparisons += 1
    if (!isRecord(old) || !isRecord(next)) return []
    if (path.length > depthMax || comparisons > comparisonsMax) return []
    const offered = alternativesOf(next, nextRoot)
    return alternativesOf(old, oldRoot).flatMap(one => {
      const candidates = offered.filter(other => mayAccept(one, other))
      if (candidates.length === 0)
        return [
          `no longer accepts ${describe(one)} ${path.length === 0 ? 'as its data' : `in the field ${path.join('.')}`}`,
        ]
      const matching = candidates.filter(other => hasSameTags(one, other))
      return (matching.length > 0 ? matching : candidates)
        .map(other => compareOnce(one, other, path))
        .reduce((nearest, found) => (found.length < nearest.length ? found : nearest))
    })
  }

  /** A recursive schema leads back to a pair that is already being compared. */
  function compareOnce(old: Shape, next: Shape, path: readonly string[]): readonly string[] {
    if (open.get(old) === next) return []
    open.set(old, next)
    const changes = compareParts(old, next, path)
    open.delete(old)
    return changes
  }

  function compareParts(old: Shape, next: Shape, path: readonly string[]): readonly string[] {
    if (old.type === 'array') return compare(old.items, next.items, [...path, '*'])
    if (old.type !== 'object') return []
    const required = (next.required ?? []).filter(field => old.required?.includes(field) !== true)
    return [
      ...required.map(field => newlyRequired([...path, field].join('.'))),
      ...Object.entries(old.properties ?? {}).flatMap(([field, shape]) => {
        const other = ownPart(next.properties ?? {}, field) ?? next.additionalProperties
        const inside = [...path, field]
        return other === false
          ? [`no longer accepts the field ${inside.join('.')}`]
          : compare(shape, other, inside)
      }),
      ...compare(old.additionalProperties, next.additionalProperties, [...path, '*']),
    ]
  }

  return compare(oldRoot, nextRoot, [])
}

/** Resolves references, and splits unions and enums, so that each result has at most one type or one value. */
function alternativesOf(shape: Shape, root: Shape, depth = 0): readonly Shape[] {
  if (depth > depthMax) return [{}]
  const split = (parts: readonly Shape[]): readonly Shape[] =>
    parts.flatMap(part => alternativesOf(part, root, depth + 1))
  const { $ref, anyOf, oneOf, enum: values, type } = shape
  if ($ref !== undefined) {
    const target = $ref
      .split('/')
      .slice(1)
      .reduce<unknown>((part, key) => (isRecord(part) ? ownPart(part, key) : undefined), root)
    return split([isRecord(target) ? target : {}])
  }
  const options = anyOf ?? oneOf
  if (options !== undefined) return split(options)
  if (values !== undefined) return split(values.map(value => ({ const: value })))
  if ('const' in shape) return [{ const: shape.const, type: typeOf(shape.const) }]
  if (type === 'boolean') return split([{ const: true }, { const: false }])
  return typeof type === 'object' ? split(type.map(one => ({ ...shape, type: one }))) : [shape]
}

const typeOf = (value: unknown): string => (value === null ? 'null' : typeof value)

/** A schema without a type says nothing about what clients send. Whole numbers are a limit, like a minimum. */
function mayAccept(old: Shape, next: Shape): boolean {
  if (old.type === undefined || next.type === undefined) return true
  const [before, after] = [old.type, next.type].map(type => (type === 'integer' ? 'number' : type))
  return before === after && (!('const' in next) || old.type === 'null' || old.const === next.const)
}

/** Whether two options of a discriminated union have the same discriminator. */
const hasSameTags = (old: Shape, next: Shape): boolean =>
  Object.entries(old.properties ?? {}).every(
    ([field, { const: tag }]) => tag === next.properties?.[field]?.const,
  )

const describe = (shape: Shape): string =>
  'const' in shape ? JSON.stringify(shape.const) : shape.type === 'null' ? 'null' : `every ${shape.type}`
