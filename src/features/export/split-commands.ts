// Releases up to 0.12.0 could store more events for one aggregate in a command than an append may have. An import turns
// the events beyond that limit into further commands.
import type { EventEnvelope } from '../../core/events/event.ts'
import { limits } from '../../core/limits.ts'

export interface ImportCommand {
  readonly events: readonly EventEnvelope[]
  /** The line number of the first event in the file. */
  readonly line: number
}

const eventsMax = limits.eventsPerCommandMax

/**
 * `before` is the command that precedes these in the file. A repaired log in PostgreSQL has such a command in several
 * entries with one id, and an aggregate accepts each id only once.
 */
export function splitCommands(
  commands: readonly ImportCommand[],
  before: ImportCommand | undefined,
): readonly ImportCommand[] {
  return commands.flatMap((command, index) => {
    const { events, line } = command
    const isRest = continues(commands[index - 1] ?? before, events[0])
    if (!isRest && events.length <= eventsMax) return command
    const parts: ImportCommand[] = []
    for (let from = 0; from < events.length; from += eventsMax) {
      const own = events.slice(from, from + eventsMax)
      parts.push({ line: line + from, events: from === 0 && !isRest ? own : withOwnId(own) })
    }
    return parts
  })
}

function continues(before: ImportCommand | undefined, first: EventEnvelope | undefined): boolean {
  const last = before?.events[eventsMax - 1]
  if (last === undefined || first === undefined) return false
  const { aggregate, commandId } = first
  return (
    last.commandId === commandId &&
    last.aggregate.type === aggregate.type &&
    last.aggregate.id === aggregate.id
  )
}

/** The sequence makes the id unique in its aggregate, and the same in a repeated import. */
function withOwnId(events: readonly EventEnvelope[]): EventEnvelope[] {
  const commandId = `${events[0]?.commandId.slice(0, 60).toWellFormed()}#${events[0]?.sequence}`
  return events.map(event => ({ ...event, commandId }))
}
