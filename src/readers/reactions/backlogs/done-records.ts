// The stored form of marks: the entries beyond a reaction's position that it has finished. Whatever writes or reads marks
// uses this file. A record lists only what is new, because the log keeps all records.
//
// An entry is marked once each of its wanted events is done, or is behind an entry on the list of parked events. So if a
// wanted event is marked, all earlier entries of its aggregate are marked too, or precede the position.
import type { AnyAggregate } from '../../../core/aggregate/aggregate.ts'
import type { AggregateKey, Command } from '../../../core/aggregate/command.ts'
import { systemPrefix } from '../../../core/aggregate/system-types.ts'
import type { EventFilter } from '../../../core/events/event-filter.ts'
import { formatCheckpointKey } from '../checkpoint/checkpoint-keys.ts'
import type { Run } from './index-runs.ts'

export const doneType = `${systemPrefix}done`
export const markedType = 'Marked'

/** What the marks of one record apply to. */
export interface MarkScope {
  /** Only the events that pass this filter are done. */
  readonly filter: EventFilter
  /** The checkpoint key of a backfill. Without it, the marks say nothing about a backfill's events. */
  readonly backfill?: string | undefined
}

export interface DoneRecord extends MarkScope {
  /** Two numbers for each run: the distance from the end of the previous run, and the distance between its ends. */
  readonly runs: readonly number[]
}

const runsPerRecord = 5000

/** The aggregate lives in the partition that it describes, not where its key hashes. */
export const doneKey = (reaction: string, partition: number): AggregateKey => ({
  type: doneType,
  id: `${reaction}#${partition}`,
})

/** Only the records after the sequence under this checkpoint key count. Without the key, none do. */
export const marksKey = (reaction: string): string => formatCheckpointKey({ type: 'marks', reaction })

export const doneAggregate: AnyAggregate = {
  type: doneType,
  emptyState: {},
  snapshotEvery: 100,
  handle: (_: unknown, { data }: Command<'Mark', DoneRecord>) => ({ type: markedType, data }),
  apply: state => state,
}

/** Takes sorted runs. The records must be written in this order, so that an event is never marked before an earlier one. */
export function* toRecords(
  { filter: { aggregateTypes, eventTypes }, backfill }: MarkScope,
  runs: readonly Run[],
): Generator<DoneRecord> {
  const filter = { ...(aggregateTypes && { aggregateTypes }), ...(eventTypes && { eventTypes }) }
  for (let start = 0; start < runs.length; start += runsPerRecord) {
    const some = runs.slice(start, start + runsPerRecord)
    const numbers = some.flatMap(([from, through], at) => [from - (some[at - 1]?.[1] ?? 0), through - from])
    yield { filter, ...(backfill !== undefined && { backfill }), runs: numbers }
  }
}

/** Returns the last index that a record names. */
export const throughOf = ({ runs }: DoneRecord): number => runs.reduce((sum, distance) => sum + distance, 0)

export function runsOf({ runs }: DoneRecord): readonly Run[] {
  const found: Run[] = []
  for (let at = 0, end = 0; at < runs.length; at += 2) {
    const from = end + (runs[at] as number)
    end = from + (runs[at + 1] as number)
    found.push([from, end])
  }
  return found
}
