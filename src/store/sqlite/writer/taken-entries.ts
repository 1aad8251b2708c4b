// Appends committed entries in bulk, on the writer connection. They go directly into `log`, because the tail
// only pays off for small commits.
import type { Database } from 'better-sqlite3'
import { invariant } from '../../../core/assert.ts'
import { hasCode } from '../../../core/errors.ts'
import type { CommittedEnd } from '../../../raft/raft.ts'
import { type CheckedEntries, checkSentEntries, type LogEnd } from '../../sent-entries.ts'
import type { BlockReader } from '../blocks/block-reader.ts'
import type { KindsOfLog } from '../tables/event-kinds.ts'
import { prepareLogRows } from '../tables/log-rows.ts'
import { rowId } from '../tables/row-id.ts'
import { prepareNoteStamps } from '../tables/row-stamps.ts'
import { type LockWaiting, prepareTransaction } from './write-transaction.ts'
import { newPartition, type WrittenPartition } from './written-partition.ts'

export type TakeEntries = (
  partition: number,
  sent: Uint8Array,
  following: Iterable<Uint8Array>,
) => CommittedEnd | null

/** Must be called in a transaction that also writes the partition's row, and only if all of its rows are folded. */
export type AppendToLog = (
  partition: number,
  written: WrittenPartition,
  appended: Pick<CheckedEntries, 'entries' | 'records'>,
) => void

export function createAppendToLog(components: {
  readonly database: Database
  readonly kinds: KindsOfLog
  /** Deletes the partition's rows from the tail. */
  readonly clearTail: (partition: number) => void
}): AppendToLog {
  const insertRows = prepareLogRows(components.database)
  const noteStamps = prepareNoteStamps(components.database)
  return (partition, written, { entries, records }) => {
    invariant(written.tail.length === 0, 'entries bypass the tail while it has earlier ones')
    // Readers assume that a partition's rows in the tail are its newest, even those that are already folded.
    components.clearTail(partition)
    for (const [position, entry] of entries.entries()) {
      const record = records[position] ?? null
      insertRows(partition, entry, record)
      written.foldedEvents += record?.events.length ?? 0
    }
    noteStamps(records)
    const through = written.lastIndex + entries.length
    components.kinds.folded(partition, { after: written.lastIndex, through })
    written.lastIndex = through
    written.foldedIndex = through
  }
}

/**
 * See `LocalStore.takeEntries`. After any error other than STORE_CORRUPT, the writer must not be used again.
 */
export function createTakeEntries(components: {
  readonly database: Database
  readonly partitions: Map<number, WrittenPartition>
  readonly blocks: BlockReader
  readonly appendToLog: AppendToLog
  readonly waiting: LockWaiting
  readonly writePartition: (partition: number, written: WrittenPartition) => void
  /** Folds until all of the partition's rows are in the log. */
  readonly foldAll: (written: WrittenPartition) => void
}): TakeEntries {
  const { database, partitions, blocks } = components
  const readRow = database.prepare<[number, number], { readonly term: number; readonly hash: Buffer | null }>(
    `select term, hash from log where id = ${rowId('?', '?', '0')}`,
  )

  function endOf(partition: number, { hardState, lastIndex: index }: WrittenPartition): LogEnd {
    const row = readRow.get(partition, index)
    const term = row?.term ?? blocks.term(partition, index)
    return { hardState, index, term, hash: row?.hash ?? blocks.hash(partition, index) }
  }

  function checkFollowing(partition: number, sent: Uint8Array, local: LogEnd): CheckedEntries | null {
    try {
      return checkSentEntries(partition, sent, local)
    } catch (error) {
      // A rollback would leave the writer's memory ahead of the file. The caller gets the error when it offers the chunk again.
      if (hasCode(error, 'STORE_CORRUPT')) return null
      throw error
    }
  }

  const inTransaction = prepareTransaction(database, (work: () => void) => work(), components.waiting)

  return (partition, sent, following) => {
    const written = partitions.get(partition) ?? newPartition()
    components.foldAll(written)
    const first = checkSentEntries(partition, sent, endOf(partition, written))
    if (first === null) return null
    partitions.set(partition, written)
    let { end } = first
    const append = (checked: CheckedEntries): void => {
      components.appendToLog(partition, written, checked)
      written.hardState = checked.end.hardState
    }
    inTransaction(() => {
      append(first)
      for (const chunk of following) {
        const next = checkFollowing(partition, chunk, endOf(partition, written))
        if (next === null) break
        append(next)
        const configurations = [...end.configurations, ...next.end.configurations]
        end = { ...next.end, newFrom: end.newFrom, configurations }
      }
      components.writePartition(partition, written)
    })
    return end
  }
}
