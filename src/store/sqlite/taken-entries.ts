// Appends committed entries in bulk, on the writer connection. They go directly into `log`, because the tail
// only pays off for small commits.
import type { Database } from 'better-sqlite3'
import { invariant } from '../../core/assert.ts'
import type { CommittedEnd } from '../../raft/raft.ts'
import { type CheckedEntries, checkSentEntries, type LogEnd } from '../sent-entries.ts'
import type { BlockReader } from './block-reader.ts'
import type { KindsOfLog } from './event-kinds.ts'
import { prepareLogRows } from './log-rows.ts'
import { rowId } from './row-id.ts'
import { type LockWaiting, prepareTransaction } from './write-transaction.ts'
import { newPartition, type WrittenPartition } from './written-partition.ts'

export type TakeEntries = (partition: number, sent: Uint8Array) => CommittedEnd | null

interface Taken extends CheckedEntries {
  readonly partition: number
  readonly written: WrittenPartition
}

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
  return (partition, written, { entries, records }) => {
    invariant(written.tail.length === 0, 'entries bypass the tail while it has earlier ones')
    // Readers assume that a partition's rows in the tail are its newest, even those that are already folded.
    components.clearTail(partition)
    for (const [position, entry] of entries.entries()) {
      const record = records[position] ?? null
      insertRows(partition, entry, record)
      written.foldedEvents += record?.events.length ?? 0
    }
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

  const take = prepareTransaction(
    database,
    ({ partition, written, entries, records, end }: Taken) => {
      components.appendToLog(partition, written, { entries, records })
      written.hardState = end.hardState
      components.writePartition(partition, written)
    },
    components.waiting,
  )

  return (partition, sent) => {
    const written = partitions.get(partition) ?? newPartition()
    components.foldAll(written)
    const checked = checkSentEntries(partition, sent, endOf(partition, written))
    if (checked === null) return null
    partitions.set(partition, written)
    take({ ...checked, partition, written })
    return checked.end
  }
}
