// Reports the validation issues of a Standard Schema, both as structured details and as a message.

import type { StandardSchemaV1 } from '@standard-schema/spec'
import type { AnyAggregate } from '../aggregate/aggregate.ts'
import { isPromise } from '../code/check-definition.ts'
import { fullMessage, GlynError } from '../errors.ts'
import { currentVersion, errorLocationOf } from '../events/upcast.ts'
import { hasDependencyText } from '../foreign-texts/dependencies.ts'

export interface SchemaIssues {
  readonly issues: readonly { readonly path: string; readonly message: string }[]
  /** `data.amount: expected a number; note: too long` */
  readonly text: string
}

/** Throws AGGREGATE_FAILED if the schema is asynchronous or throws. `what` names the schema in the message. */
export function validateSync(
  schema: StandardSchemaV1,
  data: unknown,
  what: string,
): StandardSchemaV1.Result<unknown> {
  const fail = (why: string, cause?: unknown): never => {
    throw new GlynError('AGGREGATE_FAILED', `${what} ${why}`, { cause })
  }
  let result: unknown
  try {
    result = schema['~standard'].validate(data)
  } catch (cause) {
    return fail(`threw: ${fullMessage(cause)}${errorLocationOf(cause)}`, cause)
  }
  if (isPromise(result)) return fail(explainPromise(schema, data))
  if (typeof result !== 'object' || result === null) return fail(`returned ${String(result)}`)
  return result as StandardSchemaV1.Result<unknown>
}

/** Zod also returns a promise if code in a schema throws. Its `parse` method reveals the exception. */
function explainPromise(schema: StandardSchemaV1, data: unknown): string {
  try {
    ;(schema as { parse?: (data: unknown) => unknown }).parse?.(data)
  } catch (cause) {
    if (!hasDependencyText(cause, 'asyncSchema'))
      return `threw: ${fullMessage(cause)}${errorLocationOf(cause)}`
  }
  return 'is asynchronous'
}

export function schemaIssues(found: readonly StandardSchemaV1.Issue[]): SchemaIssues {
  const issues = found.map(({ path = [], message }) => ({
    path: path.map(part => String(typeof part === 'object' ? part.key : part)).join('.'),
    message,
  }))
  const texts = issues.map(({ path, message }) => (path === '' ? message : `${path}: ${message}`))
  return { issues, text: texts.join('; ') }
}

/**
 * Validates a new event's data and returns the issues, or null if there are none or no schema applies. Older versions
 * of an event are not validated. The schema's output is ignored, so the data is stored as `handle` returned it. Throws
 * AGGREGATE_FAILED.
 */
export function eventIssues(
  aggregate: AnyAggregate,
  { type, version, data }: { readonly type: string; readonly version: number; readonly data: unknown },
): string | null {
  const { eventSchemas = {} } = aggregate
  if (!Object.hasOwn(eventSchemas, type) || version !== currentVersion(aggregate, type)) return null
  const schema = eventSchemas[type]
  if (schema === undefined) return null
  const { issues } = validateSync(schema, data, `${aggregate.type}: the schema of ${type}`)
  return issues === undefined ? null : schemaIssues(issues).text
}
