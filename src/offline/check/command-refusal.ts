// Decides whether a release would refuse a command before its aggregate's `handle` sees it.
import { checkCommand } from '../../core/aggregate/decide.ts'
import { hasCode } from '../../core/errors.ts'
import type { SchemaIssues } from '../../core/json/schema-issues.ts'
import type { Send } from '../../readers/process/actions.ts'
import { describeIssue, type Redaction } from './redaction.ts'
import { hasUnloaded, type Release } from './release.ts'

export type SentCommand = Pick<Send, 'aggregate' | 'command'>

/** Returns the reason, which continues "the command X, …", or null if the command is accepted. */
export function refusalOf(
  release: Release,
  { aggregate, command }: SentCommand,
  redaction: Redaction,
): string | null {
  const definition = release.aggregates.get(aggregate.type)?.definition
  if (definition === undefined)
    return hasUnloaded(release, 'aggregate') ? null : `whose aggregate type ${aggregate.type} is not defined`
  try {
    checkCommand(definition, command)
    return null
  } catch (error) {
    if (hasCode(error, 'UNKNOWN_COMMAND')) return `which ${aggregate.type} does not accept`
    const [issue] = hasCode(error, 'INVALID_COMMAND') ? (error.details as SchemaIssues).issues : []
    return issue === undefined
      ? `whose schema throws: ${redaction.error(error)}`
      : `in which ${aggregate.type} refuses ${describeIssue(redaction, issue)}`
  }
}
