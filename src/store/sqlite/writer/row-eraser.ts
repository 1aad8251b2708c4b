// Erases the text of removed events from the rows of `log`, in the background. The rows of an entry are replaced by one `removed` row, which
// is also what a new replica stores, so every release that can remove events reads it. Blocks are the job of block-rewriter.ts.
//
// There is no work list on disk. After each start, the eraser scans `removals`, which also finds what a crash or an older release left behind.
import type { Database } from 'better-sqlite3'
import type { AggregateKey } from '../../../core/aggregate/command.ts'
import type { Position } from '../../../core/history/position.ts'
import type { Entry } from '../../../raft/entry.ts'
import { shortDigestIn } from '../../removed-entry.ts'
import { hasRoom, isDamage } from '../blocks/packer.ts'
import { plannedOnce } from '../reader/sqlite-connection.ts'
import { type EntryRow, entriesOfRows, entryColumns } from '../tables/log-entries.ts'
import type { Removals } from '../tables/removals.ts'
import { rowId, rowsBetween } from '../tables/row-id.ts'
import type { TailFold } from './tail-fold.ts'
import { type LockWaiting, prepareTransaction, unsynced } from './write-transaction.ts'
import type { WrittenPartition } from './written-partition.ts'

/** Bounds of one step, because a commit may have to wait for it. */
const aggregatesPerStep = 256
const entriesPerStep = 256
const bytesPerStep = 512 * 1024
/** If more aggregates than this are waiting, a scan of `removals` replaces the queue. */
const queuedMax = 10_000
const beforeAll: AggregateKey = { type: '', id: '' }

export interface RowEraser {
  /** Queues an aggregate whose events were just marked as removed. */
  add(aggregate: AggregateKey): void
  /** Does one short step. Returns false if there is nothing to do now. */
  step(): boolean
}

export function createRowEraser(components: {
  readonly database: Database
  readonly partitions: ReadonlyMap<number, WrittenPartition>
  readonly removals: Removals
  readonly fold: Pick<TailFold, 'foldStep'>
  readonly lastTailId: () => number
  readonly writePartition: (partition: number, written: WrittenPartition) => void
  readonly waiting: LockWaiting
  /** False while a release that cannot read `removed` rows may still open this database. */
  readonly isAllowed: () => boolean
  /** Called when some aggregates are done. The write-ahead log may still hold old pages with their events. */
  readonly onErased: () => void
  /** Damage made the eraser skip this aggregate, or the rest of the scan if it is null. The next start tries again. */
  readonly onDamage: (aggregate: AggregateKey | null, error: unknown) => void
}): RowEraser {
  const { database, partitions, removals, fold, lastTailId } = components
  const readRemoved = database.prepare<[string, string], AggregateKey>(
    `select aggregate_type as type, aggregate_id as id from removals
     where (aggregate_type, aggregate_id) > (?, ?) order by aggregate_type, aggregate_id limit ${aggregatesPerStep}`,
  )
  const readPositions = database.prepare<[string, string, number], Position>(
    plannedOnce(
      `select partition, idx as "index" from log indexed by log_by_aggregate
       where aggregate_type = ? and aggregate_id = ? and sequence <= ? and offset = 0
       order by sequence limit ${entriesPerStep}`,
    ),
  )
  const readRows = database.prepare<[number, number, number, number], EntryRow>(
    `select ${entryColumns} from log where ${rowsBetween} order by id`,
  )
  // A deletion makes SQLite merge pages, which can leave copies of the neighbouring rows in unused space despite `secure_delete`.
  // An update does not. So all rows of a step are overwritten in place before any of them is deleted.
  const clearRows = database.prepare<[number, number, number, number]>(
    `update log set kind = 'removed', aggregate_type = null, aggregate_id = null, sequence = null, event_type = null,
       event_version = null, data = null, metadata = null, command_id = null, time_ms = null, payload = null
     where ${rowsBetween}`,
  )
  const fillFirstRow = database.prepare<[string, Uint8Array, number, number]>(
    `update log set command_id = ?, payload = ? where id = ${rowId('?', '?', '0')}`,
  )
  const deleteOtherRows = database.prepare<[number, number, number, number]>(
    `delete from log where ${rowsBetween} and offset > 0`,
  )
  const readFirstTailId = database.prepare<[], number | null>('select min(id) from tail').pluck()

  let queue: AggregateKey[] = []
  /** The last aggregate that the scan has read. Null when no scan is in progress. */
  let scannedThrough: AggregateKey | null = beforeAll
  let isScanDue = false
  /** The aggregates in progress. Their rows have left the tail once it has no id up to `tailId`. */
  let batch: { readonly aggregates: AggregateKey[]; readonly tailId: number } | null = null
  let scanTailId = lastTailId()

  function nextBatch(): typeof batch {
    if (queue.length > 0) {
      const aggregates = queue
      queue = []
      return { aggregates, tailId: lastTailId() }
    }
    if (scannedThrough === null && isScanDue) {
      isScanDue = false
      scannedThrough = beforeAll
      scanTailId = lastTailId()
    }
    if (scannedThrough === null) return null
    const { type, id } = scannedThrough
    scannedThrough = null
    const aggregates = readRemoved.all(type, id)
    scannedThrough = aggregates.at(-1) ?? null
    return aggregates.length === 0 ? null : { aggregates, tailId: scanTailId }
  }

  /** The number of events that the last transaction erased. */
  let erasedEvents = 0
  const erase = prepareTransaction(
    database,
    ({ partition, indexes }: { readonly partition: number; readonly indexes: readonly number[] }) => {
      erasedEvents = 0
      let bytes = 0
      const cleared: Entry[] = []
      for (const index of indexes) {
        const range = [partition, index - 1, partition, index] as const
        const rows = readRows.all(...range)
        const [entry] = removals.entriesLeft(entriesOfRows(rows, { location: database.name, partition }))
        // An imported entry can also hold later events, which must stay.
        if (entry?.kind !== 'removed') break
        erasedEvents += clearRows.run(...range).changes
        cleared.push(entry)
        for (const { data } of rows) bytes += data?.length ?? 0
        if (bytes >= bytesPerStep) break
      }
      for (const { index, payload } of cleared) {
        deleteOtherRows.run(partition, index - 1, partition, index)
        fillFirstRow.run(shortDigestIn(payload), payload, partition, index)
      }
      const written = partitions.get(partition)
      if (written === undefined) return
      components.writePartition(partition, { ...written, foldedEvents: written.foldedEvents - erasedEvents })
    },
    components.waiting,
  )

  /** Returns false if the aggregate has no rows left to erase. */
  function eraseSome(aggregate: AggregateKey): boolean {
    const positions = readPositions.all(aggregate.type, aggregate.id, removals.through(aggregate))
    const partition = positions[0]?.partition
    if (partition === undefined) return false
    unsynced(database, () => erase({ partition, indexes: positions.map(({ index }) => index) }))
    if (erasedEvents === 0) return false
    // Memory changes only after the commit, because a damaged page rolls the transaction back.
    const written = partitions.get(partition)
    if (written !== undefined) written.foldedEvents -= erasedEvents
    return true
  }

  function skippingDamage<Result>(aggregate: AggregateKey | null, action: () => Result): Result | null {
    try {
      return action()
    } catch (error) {
      if (!isDamage(error)) throw error
      components.onDamage(aggregate, error)
      return null
    }
  }

  return {
    add(aggregate) {
      if (queue.push(aggregate) <= queuedMax) return
      queue = []
      isScanDue = true
    },
    step() {
      batch ??= skippingDamage(null, nextBatch)
      if (batch === null || !components.isAllowed() || !hasRoom(database)) return false
      const { aggregates, tailId } = batch
      // Readers remember the rows of the tail by id, so those rows are folded into the log first.
      if ((readFirstTailId.get() ?? Number.POSITIVE_INFINITY) <= tailId && fold.foldStep(1)) return true
      for (const aggregate of aggregates.slice(-aggregatesPerStep).reverse()) {
        if (skippingDamage(aggregate, () => eraseSome(aggregate)) === true) return true
        aggregates.pop()
      }
      if (aggregates.length > 0) return true
      batch = null
      components.onErased()
      return true
    },
  }
}
