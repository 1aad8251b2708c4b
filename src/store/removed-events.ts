// What is left of an aggregate whose events were removed: it begins with `glyn.Removed`, and maybe goes on.
import type { StoredEvent } from '../core/record.ts'
import {
  isDeletion,
  isSystemType,
  type Released,
  releasedEventType,
  removedEventType,
} from '../core/system-types.ts'
import type { LocalStore, Removal } from './store.ts'

/**
 * Events of one aggregate that are to begin with the sequence `first`. Another replica may have sent the log without some that are removed, before this
 * one has heard of the removal: then they begin with the first word of it after the last gap. The same object where none are missing before one.
 */
export function fromRemoval(events: readonly StoredEvent[], first: number): readonly StoredEvent[] {
  if (isWhole(events, first)) return events
  const gap = events.findLastIndex(
    ({ sequence }, at) => sequence !== (events[at - 1]?.sequence ?? first - 1) + 1,
  )
  const word = events.findIndex(({ type }, at) => at >= gap && type === removedEventType)
  return word === -1 ? events : events.slice(word)
}

/** Events that say that others are gone. */
export const removingTypes: readonly string[] = [removedEventType, releasedEventType]

/**
 * What is gone with an event of {@link removingTypes}. After an end, and after closed books, that waits until it is released; unless it is not all here
 * anyway, as after an import.
 */
export function removalsOf(event: StoredEvent, store: Pick<LocalStore, 'readAggregate'>): readonly Removal[] {
  const { aggregateType, aggregateId, partition, index, sequence, data } = event
  if (event.type === releasedEventType) {
    // People may have an event of that name.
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

/** Whether these events follow each other, beginning with the sequence `first`. */
export const isWhole = (events: readonly StoredEvent[], first: number): boolean =>
  events.length === 0 ||
  (events[0]?.sequence === first && events.at(-1)?.sequence === first + events.length - 1)

/**
 * Of events in their order: those that their aggregates begin with. That is the first one, or what was carried on when all before it were removed, in
 * the same entry as the word of that.
 */
export const beginnings = (events: readonly StoredEvent[]): readonly StoredEvent[] =>
  events.filter(
    ({ sequence, offset }, place) =>
      sequence === 1 || (offset === 1 && events[place - 1]?.type === removedEventType),
  )
