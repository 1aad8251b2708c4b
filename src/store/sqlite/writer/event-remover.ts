// Marks events as removed, on the writer connection, and deletes their derived data in the same transaction.
import type { Database, Statement } from 'better-sqlite3'
import type { Removal } from '../../store.ts'
import { showRemovals } from '../blocks/block-tables.ts'
import { plannedOnce } from '../reader/sqlite-connection.ts'
import { type EventRow, eventColumns, toEvents } from '../reader/sqlite-log-reader.ts'
import type { KindsOfLog } from '../tables/event-kinds.ts'
import type { Removals } from '../tables/removals.ts'
import { type LockWaiting, prepareTransaction } from './write-transaction.ts'

/** Each aggregate gets its own transaction. */
export function createEventRemover(components: {
  readonly database: Database
  readonly removals: Removals
  readonly kinds: KindsOfLog
  readonly waiting: LockWaiting
}): (partition: number, removal: Removal) => void {
  const { database, removals, kinds } = components
  const readRows = database
    .prepare<unknown[], EventRow>(
      plannedOnce(
        `select ${eventColumns} from log indexed by log_by_aggregate
         where aggregate_type = ? and aggregate_id = ? and sequence > ? and sequence <= ? and partition = ?
         order by sequence`,
      ),
    )
    .raw() as Statement<[string, string, number, number, number], EventRow>
  const write = database.prepare<[string, string, number]>(
    `insert into removals (aggregate_type, aggregate_id, through_sequence) values (?, ?, ?)
     on conflict do update set through_sequence = excluded.through_sequence`,
  )
  const removeSnapshot = database.prepare<[string, string, number]>(
    'delete from snapshots where aggregate_type = ? and aggregate_id = ? and sequence <= ?',
  )
  const removeCopies = database.prepare<[string, string]>(
    `delete from block_streams where aggregate =
       (select number from block_aggregates where aggregate_type = ? and aggregate_id = ?)`,
  )
  /** Evicted blocks are fetched again without these events. */
  const removeFetched = database.prepare<[string, string, number]>(
    `delete from fetched_blocks where block in
       (select block from block_places join block_aggregates on block_aggregates.number = aggregate
        where aggregate_type = ? and aggregate_id = ? and sequence <= ?)`,
  )

  const noteRewrites = database.prepare<[string, string, number]>(
    `insert into block_rewrites (block, rewrites, is_due)
     select block, 0, 1 from block_places join block_aggregates on number = aggregate
     where aggregate_type = ? and aggregate_id = ? and sequence <= ?
     on conflict do update set is_due = 1`,
  )

  const remove = prepareTransaction(
    database,
    ({ partition, removal }: { readonly partition: number; readonly removal: Removal }) => {
      const { aggregate, throughSequence: through } = removal
      const before = removals.through(aggregate)
      if (through <= before) return
      showRemovals(database)
      const { type, id } = aggregate
      // Events in blocks are counted until the blocks are rewritten, because reading them all here would be slow.
      kinds.removed(
        partition,
        toEvents(partition, readRows.all(type, id, before, through, partition)),
        () => true,
      )
      write.run(type, id, through)
      removeSnapshot.run(type, id, through)
      removeCopies.run(type, id)
      removeFetched.run(type, id, through)
      noteRewrites.run(type, id, through)
    },
    components.waiting,
  )
  return (partition, removal) => remove({ partition, removal })
}
