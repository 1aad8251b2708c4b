// Validation helpers shared by all kinds of user-written definitions.
import type { StandardSchemaV1 } from '@standard-schema/spec'
import { schemaFieldOf } from '../aggregate/short-form.ts'
import { showValue } from '../text/format.ts'

/** Describes a field's value for an error message. */
export const describeValue = (found: unknown): string =>
  found === undefined
    ? 'missing'
    : typeof found === 'function'
      ? isAsync(found)
        ? 'an async function'
        : 'a function'
      : showValue(found)

/** Detects only the `async` keyword. Other functions that return a promise are caught when they are called. */
export const isAsync = (value: unknown): boolean =>
  typeof value === 'function' && value.constructor.name === 'AsyncFunction'

/**
 * For callers that need a synchronous result. A promise is abandoned, so its rejection is suppressed to keep the
 * process alive.
 */
export function isPromise(value: unknown): boolean {
  const { then } = (typeof value === 'object' && value !== null ? value : {}) as { then?: unknown }
  if (typeof then !== 'function') return false
  then.call(value, undefined, () => {})
  return true
}

/** Refuses async functions. Inside a decision or a transaction, the promise would be mistaken for the result. */
export function checkSynchronous(
  fields: Readonly<Record<string, unknown>>,
  refuse: (field: string, found: unknown, allowed: string) => never,
): void {
  for (const [field, value] of Object.entries(fields))
    if (isAsync(value)) refuse(field, value, 'a synchronous function, which does not return a promise')
}

/** Validates the field `eventSchemas` of an aggregate definition. */
export function checkEventSchemas(
  definition: object,
  refuse: (field: string, found: unknown, allowed: string) => never,
): void {
  const { events, eventSchemas } = definition as Record<string, unknown>
  if (eventSchemas === undefined) return
  if (typeof eventSchemas !== 'object' || eventSchemas === null)
    refuse('eventSchemas', eventSchemas, 'an object of schemas by event type')
  for (const [type, schema] of Object.entries(eventSchemas as object)) {
    const standard = (schema as Partial<StandardSchemaV1> | null | undefined)?.['~standard']
    if (typeof standard?.validate !== 'function')
      refuse(`${schemaFieldOf(definition)}.${type}`, schema, 'a schema, such as z.object({ … })')
    if (Array.isArray(events) && !events.includes(type))
      refuse('eventSchemas, a key', type, `one of events: ${events.join(', ')}`)
  }
}
