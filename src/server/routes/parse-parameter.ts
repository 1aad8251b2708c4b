// Parses query string values.
import type { Parameter } from '../../api/operations/operation.ts'
import { GlynError } from '../../core/errors.ts'

/** Converts a value according to its schema. Throws INVALID_ARGUMENT or NON_POSITIVE_ARGUMENT. */
export function parseParameter(
  { name, schema }: Pick<Parameter, 'name' | 'schema'>,
  value: string | readonly string[],
): unknown {
  if (schema['type'] === 'integer') return parsePositive(name, value.toString())
  if (schema['type'] === 'boolean') return parseBoolean(name, value.toString())
  if (schema['type'] === 'array') return [value].flat()
  if (typeof value === 'string') return value
  throw new GlynError('INVALID_ARGUMENT', `${name} appears ${value.length} times; allowed: once`)
}

/** Parses a positive integer, or returns undefined if omitted. Throws NON_POSITIVE_ARGUMENT that names the field. */
export function parsePositive(field: string, text: string | undefined): number | undefined {
  if (text === undefined) return undefined
  if (/^[1-9]\d{0,14}$/.test(text)) return Number(text)
  throw new GlynError(
    'NON_POSITIVE_ARGUMENT',
    `${field} is ${JSON.stringify(text)}; allowed: a whole number of 1 or more`,
  )
}

/** Defaults to false. Throws INVALID_ARGUMENT that names the field. */
export function parseBoolean(field: string, text: string | undefined): boolean {
  if (text === undefined || text === 'false') return false
  if (text === 'true') return true
  throw new GlynError('INVALID_ARGUMENT', `${field} is ${JSON.stringify(text)}; allowed: true, false`)
}
