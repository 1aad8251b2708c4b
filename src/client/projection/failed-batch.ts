// Narrows a failed batch down to one command. Each failure halves the next pages, and those that succeed are committed.
import type { EventEnvelope } from '../../core/events/event.ts'
import type { Positions } from '../../core/history/position.ts'

/** The last batch that failed in `handle` or at its commit. */
export interface FailedBatch {
  /** The failure is over when the checkpoint has passed these positions. */
  readonly end: Positions
  /** The number of events to read per page until then. A page never splits a command. */
  readonly max: number
  /** True if the batch is one command, and cannot be narrowed any further. */
  readonly isNarrowed: boolean
}

export const isOneCommand = (events: readonly EventEnvelope[]): boolean => startOfLastCommand(events) === 0

/** Returns the index of the last command's first event, or -1 if there are no events. */
function startOfLastCommand(events: readonly EventEnvelope[]): number {
  const last = events.at(-1)
  // Imported events can agree in all three. A page with `max: 1` then still has only the first of their entries.
  return events.findIndex(
    ({ position, commandId, time }) =>
      position.partition === last?.position.partition && commandId === last.commandId && time === last.time,
  )
}

export function toFailedBatch(events: readonly EventEnvelope[]): FailedBatch {
  const isNarrowed = isOneCommand(events)
  return {
    end: new Map(events.map(({ position }) => [position.partition, position.index])),
    // A large last command would otherwise be part of the next page again.
    max: isNarrowed ? 1 : Math.min(Math.floor(events.length / 2), startOfLastCommand(events)),
    isNarrowed,
  }
}
