// Checks the state of an instance against the optional `stateSchema` of its process. The schema's output is ignored.
import type { StandardSchemaV1 } from '@standard-schema/spec'
import { messageOf } from '../../core/errors.ts'
import { toJson } from '../../core/json/json.ts'
import { checkEncodable } from '../../core/json/json-size.ts'
import { schemaIssues, validateSync } from '../../core/json/schema-issues.ts'
import { limits } from '../../core/limits.ts'

interface WithSchema {
  readonly stateSchema?: StandardSchemaV1 | undefined
}

/** Returns what is wrong with the stored form of the state, or null. Throws if the schema throws or is asynchronous. */
export function stateIssues({ stateSchema }: WithSchema, state: unknown): string | null {
  if (stateSchema === undefined) return null
  checkEncodable('the state has', state, limits.dataBytesMax)
  const { issues } = validateSync(stateSchema, toJson(state, 'state'), 'stateSchema')
  return issues === undefined ? null : schemaIssues(issues).text
}

/** Throws if a reaction returns a state that could not be loaded again. */
export function checkNewState(process: WithSchema, state: unknown): void {
  const issues = stateIssues(process, state)
  if (issues !== null) throw new Error(`it returned a state that does not match stateSchema: ${issues}`)
}

/** Validates the field `stateSchema` of a process, and its `emptyState` with it. */
export function checkStateSchema(
  { stateSchema, emptyState }: Readonly<Record<string, unknown>>,
  complain: (field: string, found: unknown, allowed: string) => never,
): void {
  if (stateSchema === undefined) return
  if (typeof (stateSchema as Partial<StandardSchemaV1> | null)?.['~standard']?.validate !== 'function')
    complain('stateSchema', stateSchema, 'a schema, such as z.object({ … })')
  let issues: string | null
  try {
    issues = stateIssues({ stateSchema: stateSchema as StandardSchemaV1 }, emptyState)
  } catch (error) {
    issues = messageOf(error)
  }
  if (issues !== null) complain('emptyState', emptyState, `a state that matches stateSchema (${issues})`)
}
