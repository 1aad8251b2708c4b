// Fills an empty `event_kinds` table from the history, after the old one was damaged.
import type { Database } from 'better-sqlite3'
import { toStoredEvents } from '../../../core/events/record.ts'
import { HistoryOffloaded } from '../../../core/history/history-offloaded.ts'
import { decodeRecord } from '../../record-codec.ts'
import { createBlockReader } from '../blocks/block-reader.ts'
import { isDamage } from '../blocks/packer.ts'
import { createKindsOfLog } from './event-kinds.ts'
import { rowIndexMax } from './row-id.ts'

/** Must be called in a transaction. It reads every local block and row once. */
export function recountEventKinds(database: Database): void {
  const kinds = createKindsOfLog(database)
  const reader = createBlockReader(database, { location: database.name, openMax: 1 })
  const partitions = database.prepare<[], number>('select partition from partitions').pluck().all()
  const readBlocks = database.prepare<
    [number],
    { readonly from: number; readonly to: number; readonly isArchived: number }
  >(
    `select first_idx as "from", blocks.last_idx as "to", block is not null as isArchived
     from blocks left join archived_blocks on block = number where blocks.partition = ? order by blocks.last_idx`,
  )

  /** Returns null if the block is damaged. */
  function eventsOf(partition: number, range: { readonly from: number; readonly to: number }) {
    try {
      return [...reader.entries(partition, range)].flatMap(({ kind, index, payload }) =>
        kind === 'command' ? toStoredEvents(decodeRecord(payload), { partition, index }) : [],
      )
    } catch (error) {
      if (isDamage(error) || error instanceof HistoryOffloaded) return null
      throw error
    }
  }

  for (const partition of partitions) {
    let isComplete = true
    for (const { from, to, isArchived } of readBlocks.all(partition)) {
      const events = isArchived === 1 ? null : eventsOf(partition, { from, to })
      if (events === null) isComplete = false
      else kinds.added(partition, events)
    }
    if (!isComplete) kinds.markUncounted(partition)
    kinds.folded(partition, { after: 0, through: rowIndexMax })
  }
}
