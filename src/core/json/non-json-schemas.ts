// Finds the parts of zod schemas that no value can satisfy, such as `z.date()`, because schemas validate JSON. Standard
// Schema does not expose a schema's structure, so schemas of other libraries are not inspected.

import type { AnyAggregate } from '../aggregate/aggregate.ts'
import { schemaFieldOf } from '../aggregate/short-form.ts'

/** A part of a schema that refuses every JSON value. */
export interface NonJsonSchema {
  /** The path in the definition, such as `commands.Book.from`. */
  readonly field: string
  /** What is wrong: `aggregate room: z.date() in commands.Book.from can never succeed, because …`. */
  readonly what: string
  readonly todo: string
  /** Set if the schema may be fine, but comes from a version of zod whose structure the search does not know. */
  readonly isUnchecked?: true
}

/** The remedy for each zod type whose values do not exist in JSON. */
const remedies = new Map([
  ['date', 'use z.iso.datetime() to keep the string, or z.coerce.date() to convert it'],
  ['bigint', 'send a string, and convert it with z.coerce.bigint()'],
  ['set', 'use z.array()'],
  ['map', 'use z.record()'],
  ['file', 'use z.base64()'],
])

/** The field of a definition through which the search reaches the parts of each of these types. */
const partFields = new Map([
  ['object', 'shape'],
  ['array', 'element'],
  ['tuple', 'items'],
  ['record', 'valueType'],
  ['union', 'options'],
  ['optional', 'innerType'],
  ['pipe', 'in'],
  ['lazy', 'getter'],
])

/** A lazy schema can create new schemas indefinitely, so the search has a limit. */
const schemasMax = 10_000
const depthMax = 32

/** The part of zod's `_zod.def` that is needed here. */
interface ZodDefinition {
  readonly type: string
  readonly coerce?: boolean
  readonly shape?: Readonly<Record<string, unknown>>
  readonly options?: readonly unknown[]
  readonly discriminator?: string
  readonly items?: readonly unknown[]
  readonly getter?: () => unknown
  readonly [part: string]: unknown
}

interface ZodSchema {
  readonly '~standard'?: { readonly vendor: string }
  readonly safeParse?: unknown
  /** Zod 3 has this field instead of `_zod`. Like other libraries, it is not inspected. */
  readonly _def?: { readonly typeName?: string }
  readonly _zod?: {
    readonly def?: ZodDefinition
    readonly bag?: { readonly Class?: { readonly name: string } }
  }
}

interface Found {
  readonly field: string
  readonly call: string
  readonly todo: string
}

/** Returns the schemas that receive the input, each with its path. The second half of a pipe receives converted input. */
function partsOf(definition: ZodDefinition): readonly (readonly [path: string, schema: unknown])[] {
  const { shape = {}, items = [], options = [], getter } = definition
  const under = (path: string, names: readonly string[]) =>
    names.map(name => [path, definition[name]] as const)
  return [
    ...Object.entries(shape).map(([name, schema]) => [`.${name}`, schema] as const),
    ...items.map((schema, index) => [`[${index}]`, schema] as const),
    ...options.map(schema => ['', schema] as const),
    ...under('', ['innerType', 'in', 'left', 'right']),
    ...under('[]', ['element', 'rest']),
    ...under('.*', ['valueType', 'catchall']),
    ...(getter === undefined ? [] : [['', getter()] as const]),
  ].filter(([, schema]) => schema !== undefined && schema !== null)
}

/** Whether this is a schema of a zod whose private structure has changed. */
function hasUnknownStructure(schema: ZodSchema): boolean {
  const definition = schema._zod?.def
  if (definition?.type !== undefined) return !((partFields.get(definition.type) ?? 'type') in definition)
  const isZod = schema['~standard']?.vendor === 'zod' && schema.safeParse !== undefined
  return isZod && schema._def?.typeName === undefined
}

function search(root: unknown, rootField: string, onUnknown: (field: string) => void): readonly Found[] {
  let visited = 0
  function visit(schema: unknown, field: string, parents: readonly unknown[]): readonly Found[] {
    const { def: definition, bag } = (schema as ZodSchema | null | undefined)?._zod ?? {}
    if (hasUnknownStructure(schema ?? {})) onUnknown(field)
    visited += 1
    const isTooFar = visited > schemasMax || parents.length > depthMax
    if (definition === undefined || isTooFar || parents.includes(schema)) return []
    const isDateInstance = bag?.Class?.name === 'Date'
    const todo = remedies.get(isDateInstance ? 'date' : definition.type)
    if (todo !== undefined && definition.coerce !== true)
      return [{ field, call: isDateInstance ? 'z.instanceof(Date)' : `z.${definition.type}()`, todo }]
    const found = partsOf(definition).map(([path, part]) => visit(part, field + path, [...parents, schema]))
    // Another option of a union may accept the JSON form, as in `z.date().or(z.string())`.
    const hasAlternatives = definition.type === 'union' && definition.discriminator === undefined
    return hasAlternatives && found.some(list => list.length === 0) ? [] : found.flat()
  }
  try {
    return visit(root, rootField, [])
  } catch {
    // A lazy schema threw. It throws again when it validates a value, and that error is reported to the caller.
    return []
  }
}

function describe(owner: string, schemas: readonly (readonly [string, unknown])[]): readonly NonJsonSchema[] {
  const unknown: string[] = []
  const found = schemas.flatMap(([field, schema]) => search(schema, field, part => unknown.push(part)))
  const refusing = [...new Map(found.map(one => [one.field, one])).values()].map(({ field, call, todo }) => ({
    field,
    what: `${owner}: ${call} in ${field} can never succeed, because the data arrives as JSON`,
    todo,
  }))
  const [field] = unknown
  if (field === undefined) return refusing
  const what = `${owner}: this version of zod cannot be checked for types that JSON lacks, such as z.date()`
  return [
    ...refusing,
    { field, what, todo: 'import z from glyn-node/zod, or upgrade glyn-node', isUnchecked: true },
  ]
}

/** Health checks ask every few seconds. */
const ofAggregates = /* @__PURE__ */ new WeakMap<AnyAggregate, readonly NonJsonSchema[]>()

/** Inspects `commands` and `eventSchemas`. */
export function nonJsonSchemasOfAggregate(aggregate: AnyAggregate): readonly NonJsonSchema[] {
  const found =
    ofAggregates.get(aggregate) ??
    describe(
      `aggregate ${aggregate.type}`,
      (['commands', 'eventSchemas'] as const).flatMap(field =>
        Object.entries(aggregate[field] ?? {}).map(
          ([type, schema]) =>
            [`${field === 'commands' ? field : schemaFieldOf(aggregate)}.${type}`, schema] as const,
        ),
      ),
    )
  ofAggregates.set(aggregate, found)
  return found
}

/** Inspects the `parameters` of each question. The function form of a query has no definition. */
export const nonJsonSchemasOfQuery = (query: {
  readonly name: string
  readonly answer?: Readonly<Record<string, object>>
}): readonly NonJsonSchema[] =>
  describe(
    `query ${query.name}`,
    Object.entries(query.answer ?? {}).flatMap(([question, answer]) =>
      'parameters' in answer ? [[`answer.${question}.parameters`, answer.parameters] as const] : [],
    ),
  )
