// Keeps the writer alive when a derived table is damaged: rebuilds the table, reloads the writer from the disk, and repeats the call.
import type { Database } from 'better-sqlite3'
import { hasCode } from '../../../core/errors.ts'
import type { PackingFault } from '../blocks/packer.ts'
import { isCorrupt } from '../sqlite-errors.ts'
import { type DerivedTable, findDamagedTables, rebuildTables } from '../tables/derived-tables.ts'
import { type LockWaiting, prepareTransaction, waitNoLonger } from './write-transaction.ts'
import type { SqliteWriter, SqliteWriterOptions } from './writer-interface.ts'

/** A check reads all derived tables. If it found nothing, the damage is elsewhere, and only a failed call starts the next one sooner. */
const checkAgainMs = 60_000

/** A writer whose memory may be ahead of the disk once one of its calls has thrown. */
export type PlainWriter = Omit<SqliteWriter, 'repair'>

export function createRepairingWriter(
  database: Database,
  options: SqliteWriterOptions,
  createWriter: (options: SqliteWriterOptions) => PlainWriter,
): SqliteWriter {
  const { waiting = waitNoLonger } = options
  const rebuild = prepareTransaction(
    database,
    (tables: readonly DerivedTable[]) => rebuildTables(database, tables),
    waiting,
  )
  /** Background work skips whatever is damaged, and does not throw. */
  let hasMetDamage = false
  let checkAtMs = 0
  /** The faults of the current call. A rebuild makes them obsolete, because the new writer retries those partitions. */
  let faults: PackingFault[] = []
  const watching: LockWaiting = {
    ...waiting,
    onFailed(error) {
      hasMetDamage ||= isCorrupt(error)
    },
  }
  const load = (): PlainWriter =>
    createWriter({
      ...options,
      waiting: watching,
      onPackingFault: fault => void faults.push(fault),
    })

  function rebuildDamaged(among?: readonly DerivedTable[]): boolean {
    const tables = findDamagedTables(database, among)
    if (tables.length === 0) return false
    options.onRebuilding?.(tables)
    rebuild(tables)
    options.onRebuilt?.(tables)
    return true
  }

  // A node reads this small table as it starts. Checking the others would make every start slower.
  rebuildDamaged(['event_kinds'])
  let writer = load()

  function repair(): boolean {
    if (!rebuildDamaged()) {
      checkAtMs = performance.now() + checkAgainMs
      return false
    }
    faults = []
    writer = load()
    return true
  }
  const repairUnlessJustChecked = (): boolean => performance.now() >= checkAtMs && repair()

  function repairing<Result>(call: () => Result): Result {
    hasMetDamage = false
    try {
      const result = call()
      if (hasMetDamage) repairUnlessJustChecked()
      return result
    } catch (error) {
      const isDamage = isCorrupt(error) || (hasMetDamage && hasCode(error, 'STORE_CORRUPT'))
      if (!isDamage || !repair()) throw error
      // The failed transaction was rolled back, so this is as safe as repeating the call after a crash.
      return call()
    } finally {
      for (let fault = faults.shift(); fault !== undefined; fault = faults.shift())
        options.onPackingFault?.(fault)
    }
  }

  return {
    storageId: writer.storageId,
    wal: writer.wal,
    commit: group => repairing(() => writer.commit(group)),
    setWriteMode: mode => repairing(() => writer.setWriteMode(mode)),
    committed: indexes => writer.committed(indexes),
    keepUp: isBusy => repairing(() => writer.keepUp(isBusy)),
    foldStep: rowsMin => repairing(() => writer.foldStep(rowsMin)),
    packStep: blocksMax => repairing(() => writer.packStep(blocksMax)),
    eraseStep: () => repairing(() => writer.eraseStep()),
    consolidateStep: aggregate => repairing(() => writer.consolidateStep(aggregate)),
    takeBlocks: (partition, blocks) => repairing(() => writer.takeBlocks(partition, blocks)),
    takeEntries: (partition, sent, following) =>
      repairing(() => writer.takeEntries(partition, sent, following)),
    removeEvents: (partition, removals) => repairing(() => writer.removeEvents(partition, removals)),
    offloadBlocks: blocks => repairing(() => writer.offloadBlocks(blocks)),
    keepFetched: blocks => repairing(() => writer.keepFetched(blocks)),
    repair: () => void repairUnlessJustChecked(),
    close: () => writer.close(),
  }
}
