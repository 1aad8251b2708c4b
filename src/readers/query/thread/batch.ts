// A batch of events from one partition, and the result of applying it.
import type { EventEnvelope } from '../../../core/event.ts'
import type { RenamedTypes } from '../../../core/event-filter.ts'
import { type EntryRef, entryRefOf } from '../../../core/record.ts'
import { isReadModelFailure } from './read-model.ts'

export interface Batch {
  readonly partition: number
  readonly events: readonly EventEnvelope[]
  /** The checkpoint after the whole batch is handled. */
  readonly throughIndex: number
  /** Renamed event types, which the query's filter may list under a former name. */
  readonly renamed?: RenamedTypes | undefined
  /** The last entry that was read. Present only if the source can lose entries. */
  readonly last?: EntryRef | undefined
}

/** Returns a reference to the entry at this index, if the source can lose entries and the entry is known. */
export function entryOf({ events, last }: Batch, index: number): EntryRef | undefined {
  if (last === undefined || last.index === index) return last
  const event = events.findLast(({ position }) => position.index === index)
  if (event === undefined) return undefined
  const { aggregate, commandId, time } = event
  const { type: aggregateType, id: aggregateId } = aggregate
  return entryRefOf({ index, aggregateType, aggregateId, commandId, timeMs: Date.parse(time) })
}

export interface Applied {
  /** The new checkpoint. It is below `throughIndex` after a failure, or if the time budget ran out. */
  readonly index: number
  readonly failure: BatchFailure | null
}

export interface BatchFailure {
  readonly error: unknown
  /** `read-model` means that the events are not the cause, so the batch is retried regardless of `onError`. */
  readonly by: 'handler' | 'read-model'
}

export interface Budget {
  now(): number
  /** No further aggregate is started after this many milliseconds. */
  readonly batchMs: number
}

export const failureOf = (error: unknown): BatchFailure => ({
  error,
  by: isReadModelFailure(error) ? 'read-model' : 'handler',
})

/** The maximum number of links in a span. */
const traceparentsMax = 32

/** Returns the distinct trace parents of the batch's events, up to this index. */
export function traceparentsOf({ events }: Batch, index: number): readonly string[] {
  const found = new Set<string>()
  for (const { position, metadata } of events) {
    if (position.index > index || found.size >= traceparentsMax) break
    if (metadata['traceparent'] !== undefined) found.add(metadata['traceparent'])
  }
  return [...found]
}

/** Returns the number of events up to `index`, and the time of the last of them. */
export function handledOf({ events }: Batch, index: number): { events: number; timeMs: number | null } {
  const isWhole = (events.at(-1)?.position.index ?? 0) <= index
  const count = isWhole ? events.length : events.findLastIndex(({ position }) => position.index <= index) + 1
  const last = events[count - 1]
  return { events: count, timeMs: last === undefined ? null : Date.parse(last.time) }
}
