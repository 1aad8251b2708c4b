// Adapts the number of events per read to their size, so that a query's memory use stays bounded.
import type { StoredEvent } from '../../../core/events/record.ts'

export interface BatchSize {
  /** The number of events to read next. */
  limit(): number
  /** Adjusts the limit to the size of the events that were just read. */
  learn(events: readonly StoredEvent[]): void
}

/** The target size of a batch's data and metadata. Only a single large entry exceeds it. */
const bytesWanted = 1024 * 1024
/** The limit until the size of the events is known. */
const firstEvents = 200
/** The approximate overhead of an event, apart from its data and metadata. */
const eventBytes = 200

export function createBatchSize({ eventsMax }: { readonly eventsMax: number }): BatchSize {
  let limit = Math.min(eventsMax, firstEvents)
  return {
    limit: () => limit,
    learn(events) {
      if (events.length === 0) return
      let bytes = 0
      for (const { data, metadata } of events) bytes += eventBytes + data.length + metadata.length
      const fitting = Math.floor((bytesWanted * events.length) / bytes)
      // The limit at most doubles per read, but shrinks immediately.
      limit = Math.max(1, Math.min(eventsMax, fitting, 2 * limit))
    },
  }
}
