// Adds the defaults of its schema to an event that is being written. Nothing else of the schema's output is used.
import type { StandardSchemaV1 } from '@standard-schema/spec'
import type { AnyAggregate } from '../../aggregate/aggregate.ts'
import { fullMessage, GlynError } from '../../errors.ts'
import { fromJsonToWrite } from '../../json/json.ts'
import type { DomainEvent } from '../event.ts'
import type { RecordedEvent } from '../record.ts'
import { currentVersion } from '../upcast.ts'
import { fill } from './fill.ts'
import { fieldOf } from './find-misfit.ts'
import type { Shape, StoredType } from './stored-type.ts'
import { typeOf } from './type-of.ts'

/**
 * Returns the data itself if it needs no default, or if no schema describes its version. Throws AGGREGATE_FAILED if a
 * default throws or cannot be stored.
 */
export function withDefaults(
  aggregate: AnyAggregate,
  { type, version, data }: Required<DomainEvent>,
): unknown {
  const { eventSchemas } = aggregate
  const schema = eventSchemas && Object.hasOwn(eventSchemas, type) ? eventSchemas[type] : undefined
  if (schema === undefined || version !== currentVersion(aggregate, type)) return data
  const stored = typeOf(schema)
  if (!withAnyDefault.getOrInsertComputed(stored, mayHaveDefault)) return data
  try {
    return fill(stored, data)
  } catch (cause) {
    const text = `${aggregate.type}: the defaults of ${type} cannot be stored: ${fullMessage(cause)}`
    throw new GlynError('AGGREGATE_FAILED', text, { cause })
  }
}

/** Most schemas have no default, which saves a pass over each new event. */
const withAnyDefault = /* @__PURE__ */ new WeakMap<StoredType, boolean>()
/** A recursive schema may create parts indefinitely. */
const partsMax = 1000

function mayHaveDefault(root: StoredType): boolean {
  const found = new Set([root])
  try {
    // The iterator also yields the parts that are added meanwhile.
    for (const { shape } of found) {
      if (shape.type === 'default' || found.size > partsMax) return true
      for (const part of partsOf(shape)) found.add(part)
    }
    return false
  } catch {
    // A lazy schema has thrown. It throws again if an event reaches it.
    return true
  }
}

/** Returns why a default of this schema cannot be stored, if one cannot. It calls the defaults that are functions. */
export function findBadDefault(schema: StandardSchemaV1): string | undefined {
  try {
    const found = new Set([typeOf(schema)])
    for (const { shape } of found) {
      if (shape.type === 'default') shape.create()
      if (found.size <= partsMax) for (const part of partsOf(shape)) found.add(part)
    }
    return undefined
  } catch (error) {
    return fullMessage(error)
  }
}

function partsOf(shape: Shape): readonly StoredType[] {
  if (shape.type === 'object') return [...shape.fields.values(), ...shape.others.map(({ value }) => value)]
  if (shape.type === 'list')
    return [...shape.items, ...(shape.rest ? [shape.rest] : []), ...(shape.last ?? [])]
  if ('parts' in shape) return shape.parts
  return 'inner' in shape ? [shape.inner] : []
}

/** Like {@link withDefaults}, for JSON. Long numbers keep all their digits. */
export function jsonWithDefaults(aggregate: AnyAggregate, event: RecordedEvent): string {
  const data: unknown = JSON.parse(event.data)
  const filled = withDefaults(aggregate, { ...event, data })
  return filled === data ? event.data : JSON.stringify(withGiven(filled, fromJsonToWrite(event.data)))
}

/** Puts each value of `given` in the place of its parsed form. */
function withGiven(filled: unknown, given: unknown): unknown {
  if (typeof filled !== 'object' || filled === null || given === undefined) return given ?? filled
  const at = (key: string | number): unknown => fieldOf(given as Record<string, unknown>, String(key))
  if (Array.isArray(filled)) return filled.map((item, index) => withGiven(item, at(index)))
  return Object.fromEntries(Object.entries(filled).map(([key, value]) => [key, withGiven(value, at(key))]))
}
