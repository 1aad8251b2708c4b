// What all readers of the log have in common, and the one rule for whether a reader is done with an aggregate.
import type { AggregateKey } from '../core/aggregate/command.ts'
import { type EventFilter, passesSinceRenamed, type RenamedTypes } from '../core/events/event-filter.ts'

export type ReaderKind = 'query' | 'handler' | 'process' | 'consumer'

/** A query, event handler, process manager or consumer. */
export interface Reader {
  readonly kind: ReaderKind
  readonly name: string
  readonly filter: EventFilter
  /** Returns the index up to which the reader has processed or parked all events, or undefined if that is unknown here. */
  checkpoint(partition: number): Promise<number | undefined>
  /** Whether the reader has parked events of this aggregate, which belongs to `partition`. */
  hasParked(aggregate: AggregateKey, partition: number): Promise<boolean>
}

/** The last event of an aggregate. */
export interface LastEvent {
  readonly aggregate: AggregateKey
  readonly partition: number
  /** The log index of the event. */
  readonly index: number
  /** The stored types of all events of the aggregate, if they were loaded. Without them, only its type is compared with filters. */
  readonly history?: { readonly eventTypes: readonly string[]; readonly renamed: RenamedTypes }
}

/**
 * How far a reader is with the events of one aggregate.
 *
 * - `unknown`: its checkpoint is not known, so it may not have handled them.
 * - `behind`: its checkpoint is before the last event.
 * - `parked`: its checkpoint is past the last event, but it has parked some of the events.
 * - `done`: it has handled all events, or its filter passes none of them.
 */
export type AggregateProgress = 'unknown' | 'behind' | 'parked' | 'done'

/** Whether the filter can pass events of this aggregate type. */
export const readsType = ({ aggregateTypes }: EventFilter, { type }: Pick<AggregateKey, 'type'>): boolean =>
  aggregateTypes === undefined || aggregateTypes.includes(type)

/** Whether the filter can pass any event of the aggregate. */
export function mayRead(filter: EventFilter, { aggregate, history }: LastEvent): boolean {
  if (history === undefined) return readsType(filter, aggregate)
  const { eventTypes, renamed } = history
  return eventTypes.some(type => passesSinceRenamed(filter, { aggregateType: aggregate.type, type }, renamed))
}

/** Returns how far the reader is with the events of an aggregate, up to `last`. */
export async function progressWith(reader: Reader, last: LastEvent): Promise<AggregateProgress> {
  if (!mayRead(reader.filter, last)) return 'done'
  // The checkpoint is read first, so that an event that is parked meanwhile is on the list when the list is read.
  const checkpoint = await reader.checkpoint(last.partition)
  if (checkpoint === undefined) return 'unknown'
  if (checkpoint < last.index) return 'behind'
  return (await reader.hasParked(last.aggregate, last.partition)) ? 'parked' : 'done'
}
