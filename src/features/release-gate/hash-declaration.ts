// Hashes what an aggregate declares about its events. The hashes are recorded, so a change of them makes every cluster
// scan its history once more.
import { createHash } from 'node:crypto'
import type { StandardSchemaV1 } from '@standard-schema/spec'
import type { AggregateBinding } from '../../aggregates/aggregate-code.ts'
import { messageOf } from '../../core/errors.ts'
import { type Declaration, fieldsOfEvents } from '../../core/events/declaration.ts'
import { StoredType } from '../../core/events/stored-type/stored-type.ts'
import { typeOf } from '../../core/events/stored-type/type-of.ts'
import { toJsonSchema } from '../../core/json/json-schema.ts'
import { hashOfDefinition } from '../../plugin/code-hash.ts'

const hashOf = (value: unknown): string =>
  createHash('sha256').update(JSON.stringify(value)).digest('hex').slice(0, 16)

/** The hash of an event type without a schema or upcasters. */
const plain = hashOf([null, null, []])
/** Raise it when an event that used to fit becomes a misfit, so that every cluster scans again. */
const rulesVersion = 2
/** A recursive schema may create parts indefinitely. */
const partsMax = 10_000

/** Returns `plain` or a marker for a type that the declaration does not name. */
export function hashOfEvent({ events, isListed }: Declaration, eventType: string): string | undefined {
  if (Object.hasOwn(events, eventType)) return events[eventType]
  return isListed ? 'unknown' : plain
}

export const declaresNothing = ({ events, isListed }: Declaration): boolean =>
  !isListed && Object.keys(events).length === 0

/** A default may be a new time or id at each start, and its value never decides whether an event fits. */
function withoutDefaults(described: object | undefined): string {
  const fieldMaps = new Set<unknown>()
  return JSON.stringify(described, function (this: unknown, key, value: unknown) {
    if (fieldMaps.has(this)) return value
    if (key === 'properties') fieldMaps.add(value)
    return key === 'default' ? undefined : value
  })
}

/**
 * Describes what decides whether data fits. JSON Schema omits some of that, such as a custom type. `recordHash` covers what
 * the schema's functions call.
 */
function outlineOf(schema: StandardSchemaV1, recordHash: string | undefined): readonly string[] {
  const numbers = new Map([[typeOf(schema), 0]])
  function replace(key: string, value: unknown): unknown {
    if (value instanceof StoredType) return numbers.getOrInsert(value, numbers.size)
    if (key === 'create' || key === 'fieldList') return undefined
    if (key === 'check') return recordHash ?? String(value)
    if (key === 'schema' || key === 'names') return value && (recordHash ?? key)
    if (key === 'values') return (value as unknown[]).map(one => `${typeof one} ${String(one)}`)
    return value instanceof Map ? [...value] : value
  }
  function outline(part: StoredType): string {
    try {
      return JSON.stringify(part.shape, replace)
    } catch (error) {
      // A lazy schema has thrown. An event that reaches this part is a misfit with the same message.
      return messageOf(error)
    }
  }
  // The iterator also yields the parts that `replace` adds.
  return numbers.keys().take(partsMax).map(outline).toArray()
}

const hasFunction = (value: unknown): boolean =>
  typeof value === 'object' && value !== null
    ? Object.values(value).some(hasFunction)
    : typeof value === 'function'

/** `unique` stands in for a schema that nothing identifies, which then counts as changed at each start. */
export function declarationOf(
  { definition, recordHash }: AggregateBinding,
  unique: () => string,
): Declaration {
  const schemas = new Map(Object.entries((definition.eventSchemas ?? {}) as Record<string, StandardSchemaV1>))
  const upcasts = new Map(Object.entries((definition.upcast ?? {}) as Record<string, object>))

  function describe(schema: StandardSchemaV1): unknown {
    const described = toJsonSchema(schema)
    if (Object.keys(described ?? {}).some(key => key !== 'description')) return withoutDefaults(described)
    // A schema of Valibot is plain data.
    return recordHash ?? (schema.constructor === Object ? hashOfDefinition(schema) : unique())
  }

  /** A renamed or split type also depends on the types that it becomes. */
  function hashEvent(type: string): string {
    const [schema, upcast] = [schemas.get(type), upcasts.get(type)]
    const { to, into = to === undefined ? [] : [to] } = (upcast ?? {}) as { to?: string; into?: string[] }
    if (schema === undefined && upcast === undefined) return plain
    return hashOf([
      rulesVersion,
      schema && [describe(schema), outlineOf(schema, recordHash)],
      // An upcaster may call anything in its file or in that file's imports.
      upcast && [hashOfDefinition(upcast), hasFunction(upcast) && recordHash],
      into.map(hashEvent),
    ])
  }

  const types = [...new Set([...(definition.events ?? []), ...schemas.keys(), ...upcasts.keys()])].sort()
  const events = Object.fromEntries(types.map(type => [type, hashEvent(type)]))
  const isListed = definition.events !== undefined
  return {
    hash: hashOf([isListed, events]),
    isListed,
    events,
    fields: fieldsOfEvents(definition),
    accepted: [],
  }
}
