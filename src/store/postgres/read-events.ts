// Reads events. Each statement uses one index.
import type { AggregateKey } from '../../core/aggregate/command.ts'
import type { EventFilter } from '../../core/events/event-filter.ts'
import type { StoredEvent } from '../../core/events/record.ts'
import { wholeEntries } from '../event-page.ts'
import { filteredEntriesMax } from '../shared-store.ts'
import type { Session } from './connections.ts'
import { eventColumns } from './stored-rows.ts'

export function readStream(
  session: Session,
  options: {
    readonly schema: string
    readonly aggregate: AggregateKey
    readonly fromSequence: number
    readonly limit: number
  },
): Promise<readonly StoredEvent[]> {
  const { schema, aggregate, fromSequence, limit } = options
  return session.query<StoredEvent>(
    `select ${eventColumns('e')} from ${schema}.events e
     where e.aggregate_type = $1 and e.aggregate_id = $2 and e.sequence >= $3
     order by e.sequence limit $4`,
    [aggregate.type, aggregate.id, fromSequence, limit],
  )
}

export function readCommand(
  session: Session,
  options: { readonly schema: string; readonly aggregate: AggregateKey; readonly commandId: string },
): Promise<readonly StoredEvent[]> {
  const { schema, aggregate, commandId } = options
  return session.query<StoredEvent>(
    `select ${eventColumns('e')} from ${schema}.events f
     join ${schema}.events e on e.partition = f.partition and e.idx = f.idx
     where f.aggregate_type = $1 and f.aggregate_id = $2 and f.command_id = $3 and f.event_offset = 0
     order by e.event_offset`,
    [aggregate.type, aggregate.id, commandId],
  )
}

export async function readLog(
  session: Session,
  options: {
    readonly schema: string
    readonly partition: number
    readonly afterIndex: number
    readonly limit: number
    readonly filter?: EventFilter | undefined
  },
): Promise<readonly StoredEvent[]> {
  const { schema, partition, afterIndex, limit, filter } = options
  const rows =
    filter === undefined
      ? await session.query<StoredEvent>(
          `select ${eventColumns('e')} from ${schema}.events e
           where e.partition = $1 and e.idx > $2
           order by e.partition, e.idx, e.event_offset limit $3`,
          [partition, afterIndex, limit + 1],
        )
      : await session.query<StoredEvent>(
          `select ${eventColumns('e')} from ${schema}.events e
           where e.partition = $1 and e.idx > $2 and e.idx <= $4 and (
             e.idx = $2::bigint + 1
             or e.idx = (select least(last_idx, $4) from ${schema}.partitions where partition = $1)
             or ($5::text[] is null or e.aggregate_type = any($5)) and ($6::text[] is null or e.type = any($6))
           )
           order by e.partition, e.idx, e.event_offset limit $3`,
          [
            ...[partition, afterIndex, limit + 1, afterIndex + filteredEntriesMax],
            ...[filter.aggregateTypes ?? null, filter.eventTypes ?? null],
          ],
        )
  const { whole, cut } = wholeEntries(rows, limit)
  if (cut === undefined || whole.length > 0) return whole
  return session.query<StoredEvent>(
    `select ${eventColumns('e')} from ${schema}.events e
     where e.partition = $1 and e.idx = $2 order by e.partition, e.idx, e.event_offset`,
    [partition, cut],
  )
}
