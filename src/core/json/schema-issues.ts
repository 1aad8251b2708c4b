// Reports the validation issues of a Standard Schema, both as structured details and as a message.

import type { StandardSchemaV1 } from '@standard-schema/spec'
import type { AnyAggregate } from '../aggregate/aggregate.ts'
import { isPromise } from '../code/check-definition.ts'
import { fullMessage, GlynError } from '../errors.ts'
import { currentVersion } from '../events/upcast.ts'
import { errorLocationOf } from '../failures/located-message.ts'
import { truncate } from '../failures/thrown-value.ts'
import { hasDependencyText } from '../foreign-texts/dependencies.ts'

interface SchemaIssue {
  readonly path: string
  readonly message: string
}

export interface SchemaIssues {
  /** The first issues, shortened. */
  readonly issues: readonly SchemaIssue[]
  /** The details of an error: those issues, and the number of the others if there are any. */
  readonly details: { readonly issues: readonly SchemaIssue[]; readonly moreIssues?: number }
  /** `data.amount: expected a number; note: too long` */
  readonly text: string
}

/** An error stays small, although each item of a list can have an issue, and an issue can quote the input. */
export const issueLimits = {
  countMax: 20,
  charactersMax: 300,
  /** zod takes about 1 kB for each issue, so all issues of 2 MiB would take a gigabyte and several seconds. */
  searchedCharactersMax: 256 * 1024,
} as const

type Validate = (schema: StandardSchemaV1, data: unknown) => ReturnType<StandardSchemaV1.Props['validate']>
type ZodSchema = StandardSchemaV1 & {
  safeParse?(data: unknown, options: object): { error?: StandardSchemaV1.FailureResult }
}

/** Validates JSON from a caller. In large input, zod stops at the first value of a wrong type. */
export const validateInput: Validate = (schema: ZodSchema, data) => {
  const standard = schema['~standard']
  if (standard.vendor === 'zod' && (JSON.stringify(data)?.length ?? 0) > issueLimits.searchedCharactersMax)
    try {
      const issues = schema.safeParse?.(data, { abortEarly: true }).error?.issues
      if (issues !== undefined) return { issues }
    } catch {
      // The schema is asynchronous or throws, which the call below handles.
    }
  return standard.validate(data)
}

/** Throws AGGREGATE_FAILED if the schema is asynchronous or throws. `what` names the schema in the message. */
export function validateSync(
  schema: StandardSchemaV1,
  data: unknown,
  what: string,
  validate: Validate = () => schema['~standard'].validate(data),
): StandardSchemaV1.Result<unknown> {
  const fail = (why: string, cause?: unknown): never => {
    throw new GlynError('AGGREGATE_FAILED', `${what} ${why}`, { cause })
  }
  let result: unknown
  try {
    result = validate(schema, data)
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

/** Returns a path such as `lines.0.price`, which is empty for the whole value. */
export const issuePath = ({ path = [] }: StandardSchemaV1.Issue): string =>
  path.map(part => String(typeof part === 'object' ? part.key : part)).join('.')

const shortened = (text: string): string => truncate(text, issueLimits.charactersMax)

export function schemaIssues(found: readonly StandardSchemaV1.Issue[]): SchemaIssues {
  const issues = found
    .slice(0, issueLimits.countMax)
    .map(issue => ({ path: shortened(issuePath(issue)), message: shortened(String(issue.message)) }))
  const texts = issues.map(({ path, message }) => (path === '' ? message : `${path}: ${message}`))
  const moreIssues = found.length - issues.length
  if (moreIssues === 0) return { issues, details: { issues }, text: texts.join('; ') }
  return { issues, details: { issues, moreIssues }, text: `${texts.join('; ')}; and ${moreIssues} more` }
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
  const { issues } = validateSync(schema, data, `${aggregate.type}: the schema of ${type}`, validateInput)
  return issues === undefined ? null : schemaIssues(issues).text
}
