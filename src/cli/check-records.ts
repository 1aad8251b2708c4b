// Validates import records against the aggregate types and event schemas of the config directory.
import { findNearest } from '../api/suggest.ts'
import type { AnyAggregate } from '../core/aggregate.ts'
import { GlynError } from '../core/errors.ts'
import { eventIssues } from '../core/schema-issues.ts'
import { describeMisfit, misfitOf } from '../core/upcast.ts'
import type { ImportCommand } from '../features/export/import-batch.ts'

/**
 * Throws INVALID_ARGUMENT for an invalid record. An undefined type passes unless it looks like a typo, because a
 * history may be imported before its code exists.
 */
export function checkRecord(
  definitions: ReadonlyMap<string, AnyAggregate>,
  { events, line }: ImportCommand,
): void {
  const refuse = (text: string): never => {
    throw new GlynError('INVALID_ARGUMENT', `line ${line}: ${text}`)
  }
  const meant = (found: string, known: readonly string[]): string => {
    const nearest = findNearest(found, known)
    return nearest === null ? '' : `; did you mean ${nearest}?`
  }
  for (const { aggregate, type, version, data } of events) {
    const definition = definitions.get(aggregate.type)
    if (definition === undefined) {
      const hint = meant(aggregate.type, [...definitions.keys()])
      if (hint !== '') refuse(`no file defines the aggregate type ${aggregate.type}${hint}`)
      continue
    }
    const { events: known, eventSchemas = {} } = definition
    if (misfitOf(definition, { type, version }) !== null)
      refuse(`${aggregate.type}: ${describeMisfit(definition, { type, version })}${meant(type, known ?? [])}`)
    const hint = Object.hasOwn(eventSchemas, type) ? '' : meant(type, Object.keys(eventSchemas))
    if (known === undefined && hint !== '') refuse(`${aggregate.type} has no schema for ${type}${hint}`)
    const issues = eventIssues(definition, { type, version, data })
    if (issues === null) continue
    const fields = typeof data === 'object' && data !== null ? Object.keys(data).join(', ') : typeof data
    refuse(`${type} has invalid data: ${issues}; it has: ${fields}`)
  }
}
