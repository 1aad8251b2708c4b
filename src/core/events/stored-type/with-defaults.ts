// Adds the defaults of its schema to an event that is being written. Nothing else of the schema's output is used.
import type { AnyAggregate } from '../../aggregate/aggregate.ts'
import { fullMessage, GlynError } from '../../errors.ts'
import { fromJsonToWrite, toJson } from '../../json/json.ts'
import type { DomainEvent } from '../event.ts'
import { hasFields } from '../personal-fields.ts'
import type { RecordedEvent } from '../record.ts'
import { currentVersion } from '../upcast.ts'
import { fieldOf, findMisfit, itemCount, itemType, otherFieldType } from './find-misfit.ts'
import { accepts, type ListShape, type ObjectShape, type StoredType } from './stored-type.ts'
import { typeOf } from './type-of.ts'

/**
 * Returns the data itself if it fits as it is, or if no schema describes its version. Throws AGGREGATE_FAILED if a
 * default throws or is not JSON.
 */
export function withDefaults(
  aggregate: AnyAggregate,
  { type, version, data }: Required<DomainEvent>,
): unknown {
  const { eventSchemas } = aggregate
  const schema = eventSchemas && Object.hasOwn(eventSchemas, type) ? eventSchemas[type] : undefined
  if (schema === undefined || version !== currentVersion(aggregate, type)) return data
  const stored = typeOf(schema)
  // The caller validates the data anyway, and such a schema does not show its defaults.
  if (stored.shape.type === 'opaque') return data
  try {
    return fill(stored, data)
  } catch (cause) {
    const text = `${aggregate.type}: the defaults of ${type} cannot be stored: ${fullMessage(cause)}`
    throw new GlynError('AGGREGATE_FAILED', text, { cause })
  }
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

/** An optional field stays missing, even if it wraps a default, as the fields of a `partial()` do. */
function fill(type: StoredType, value: unknown): unknown {
  if (findMisfit(type, value) === undefined) return value
  const { shape } = type
  switch (shape.type) {
    case 'default':
      return value === undefined ? storedDefault(shape.inner, shape.create()) : fill(shape.inner, value)
    case 'or':
    case 'except':
    case 'converted':
      return fill(shape.inner, value)
    case 'object':
      return hasFields(value) ? fillObject(shape, value) : value
    case 'list':
      return Array.isArray(value) ? fillList(shape, value) : value
    case 'union': {
      // The library chooses the option, because limits and spare fields may decide between them.
      const option = shape.parts.find(({ schema }) => schema !== undefined && accepts(schema, value))
      return option === undefined ? value : fill(option, value)
    }
    case 'intersection':
      return shape.parts.reduce((filled, part) => fill(part, filled), value)
    default:
      return value
  }
}

/** The default of zod 4 is a value of the output type, but an event is stored in the input type. */
function storedDefault(type: StoredType, created: unknown): unknown {
  const filled = fill(type, toJson(created, 'a default'))
  if (findMisfit(type, filled) === undefined) return filled
  throw new GlynError(
    'INVALID_ARGUMENT',
    'a default is not a valid input of its field. With zod, write .prefault(…) with the value before its transformation. Or write .optional()',
  )
}

function fillObject(shape: ObjectShape, object: Readonly<Record<string, unknown>>): object {
  const entries = [...new Set([...Object.keys(object), ...shape.fields.keys()])].map(name => {
    const [type, value] = [shape.fields.get(name) ?? otherFieldType(shape, name), fieldOf(object, name)]
    return [name, type === undefined ? value : fill(type, value)] as const
  })
  return Object.fromEntries(entries.filter(([, value]) => value !== undefined))
}

/** JSON has no gaps, so the list ends before the first item that stays missing. */
function fillList(shape: ListShape, list: readonly unknown[]): readonly unknown[] {
  const count = itemCount(shape, list)
  const items = Array.from({ length: count }, (_, index) => {
    const type = itemType(shape, index, count)
    return type === undefined ? list[index] : fill(type, list[index])
  })
  return items.includes(undefined) ? items.slice(0, items.indexOf(undefined)) : items
}
