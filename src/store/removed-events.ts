// Helpers for aggregates whose events were removed. Such an aggregate starts with the tombstone `glyn.Removed`, which
// more events may follow.

import {
  isDeletion,
  isSystemType,
  type Released,
  releasedEventType,
  removedEventType,
} from '../core/aggregate/system-types.ts'
import type { StoredEvent } from '../core/events/record.ts'
import type { LocalStore, Removal } from './store.ts'

/**
 * Takes one aggregate's events, which should start at the sequence `first`. Another replica may have sent a log without
 * removed events before this one has processed the removal. In that case, returns the events from the first tombstone
 * after the last gap. Otherwise returns the same array.
 */
export function fromRemoval(events: readonly StoredEvent[], first: number): readonly StoredEvent[] {
  if (isWhole(events, first)) return events
  const gap = events.findLastIndex(
    ({ sequence }, at) => sequence !== (events[at - 1]?.sequence ?? first - 1) + 1,
  )
  const tombstone = events.findIndex(({ type }, at) => at >= gap && type === removedEventType)
  return tombstone === -1 ? events : events.slice(tombstone)
}

/** The event types that announce a removal. */
export const removingTypes: readonly string[] = [removedEventType, releasedEventType]

/**
 * Returns the removals that an event of {@link removingTypes} triggers. A removal due to `ends` or `carry` waits for
 * its release, unless the events are already incomplete here, as after an import.
 */
export function removalsOf(event: StoredEvent, store: Pick<LocalStore, 'readAggregate'>): readonly Removal[] {
  const { aggregateType, aggregateId, partition, index, sequence, data } = event
  if (event.type === releasedEventType) {
    // A user's aggregate may have an event with the same name.
    if (!isSystemType(aggregateType)) return []
    const { type, through } = JSON.parse(data) as Released
    return through.map(([id, throughSequence]) => ({ aggregate: { type, id }, throughSequence }))
  }
  const aggregate = { type: aggregateType, id: aggregateId }
  const throughSequence = sequence - 1
  if (!isDeletion(event)) {
    const range = { partition, fromSequence: throughSequence, throughIndex: index, limit: 1 }
    if (store.readAggregate(aggregate, range)[0]?.sequence === throughSequence) return []
  }
  return [{ aggregate, throughSequence }]
}

/** Returns whether the events are consecutive and start at the sequence `first`. */
export const isWhole = (events: readonly StoredEvent[], first: number): boolean =>
  events.length === 0 ||
  (events[0]?.sequence === first && events.at(-1)?.sequence === first + events.length - 1)

/**
 * Returns the events with which their aggregates start, from a list in log order. That is either sequence 1, or the
 * carry event that follows a tombstone in the same entry.
 */
export const beginnings = (events: readonly StoredEvent[]): readonly StoredEvent[] =>
  events.filter(
    ({ sequence, offset }, at) =>
      sequence === 1 || (offset === 1 && events[at - 1]?.type === removedEventType),
  )
