// Remembers the unknown fields of the events that `handle` returns. Only `type`, `version` and `data` are stored, so the
// content of `{ type, payload }` would be lost unnoticed.

import {
  createSeenFields,
  type FieldNames,
  findUnknownFields,
  type SeenFields,
  type UnknownField,
} from '../code/unknown-fields.ts'
import type { DomainEvent } from './event.ts'

export const eventFields: FieldNames<DomainEvent> = { type: true, version: true, data: true }

/** The key is the aggregate's definition, so reloaded code starts without any. */
const seenByAggregate = new WeakMap<object, SeenFields>()
const within = 'an event'

export function noteEventFields(aggregate: object, event: object): void {
  const fields = findUnknownFields(event, eventFields, within)
  if (fields.length === 0) return
  const seen = seenByAggregate.get(aggregate) ?? createSeenFields()
  seenByAggregate.set(aggregate, seen)
  seen.add(within, fields)
}

/** Returns the unknown fields of the events that this definition has returned so far. */
export const eventFieldsOf = (aggregate: object): readonly UnknownField[] =>
  seenByAggregate.get(aggregate)?.of(within) ?? []
