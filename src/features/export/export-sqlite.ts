// Writes an export as a SQLite database, for SQL and BI tools. It cannot be imported or resumed.
import { statSync } from 'node:fs'
import { open, rename } from 'node:fs/promises'
import { dirname } from 'node:path'
import Sqlite from 'better-sqlite3'
import { GlynError } from '../../core/errors.ts'
import type { Position } from '../../core/history/position.ts'
import { toFileError } from '../../machine/file-error.ts'
import { refuseForeignPart } from '../../machine/partial-file.ts'
import { removeAfterFailure, removeFile } from '../../machine/remove-file.ts'
import { createContentHash } from '../../store/content-hash.ts'
import { openDatabase } from '../../store/open-database.ts'
import { createEventsTable } from '../../store/sqlite/tables/events-table.ts'
import { syncDirectory } from '../../store/sync-directory.ts'
import type { EventSource } from './event-source.ts'
import { type RowOptions, readRows } from './read-rows.ts'
import { type ExportSummary, lockPart, partOf, refuseExisting } from './run-export.ts'

const sqliteMagic = 'SQLite format 3\0'

/**
 * Writes `<file>.part`, and renames it once it is durable. A failure removes the partial file. Throws INVALID_ARGUMENT if
 * `file` or the journal of its predecessor exists, or if the partial file has another format or is still being written.
 */
export async function exportToSqlite(
  source: EventSource,
  file: string,
  options: RowOptions,
): Promise<ExportSummary> {
  const part = partOf(file)
  const unlock = lockPart(part)
  try {
    await prepareTarget(file)
    await refuseForeignPart(part, 'a SQLite export', [sqliteMagic])
    await removeFile(part)
    // SQLite would create a file that other users can read.
    const handle = await open(part, 'wx', 0o600)
    try {
      const summary = await fill(source, part, options)
      await handle.sync()
      await handle.close()
      // Files may have appeared while the export ran.
      await prepareTarget(file)
      await rename(part, file)
      syncDirectory(dirname(file))
      return summary
    } catch (error) {
      await handle.close()
      await removeAfterFailure(part, error)
      throw error
    }
  } catch (error) {
    if (!(error instanceof Sqlite.SqliteError)) throw toFileError(error, part)
    const code = error.code === 'SQLITE_FULL' ? 'STORE_FULL' : 'EVENT_STORE_ERROR'
    throw new GlynError(code, `${part} cannot be written: ${error.message}`, { cause: error })
  } finally {
    unlock()
  }
}

/**
 * SQLite pairs a database with its journal by name alone, so it would apply the pages of an earlier database to the new
 * one. A journal with content is never deleted here: it may hold commits of a database that was moved away.
 */
async function prepareTarget(file: string): Promise<void> {
  refuseExisting(file)
  const journals = [`${file}-wal`, `${file}-journal`]
  const leftover = journals.find(path => (statSync(path, { throwIfNoEntry: false })?.size ?? 0) > 0)
  if (leftover !== undefined)
    throw new GlynError(
      'INVALID_ARGUMENT',
      `${leftover} is left from an earlier database of this name, and would corrupt the new one. Close the programs that use that database, and delete this file or move it along with the database. Or choose another file.`,
    )
  // These hold no data, but a program that still has the earlier database open could write to them.
  for (const path of [...journals, `${file}-shm`]) await removeFile(path)
}

async function fill(source: EventSource, path: string, options: RowOptions): Promise<ExportSummary> {
  const db = openDatabase(path, { fileMustExist: true })
  try {
    const table = createEventsTable(db)
    const content = createContentHash()
    let commands = 0
    let last: Position | undefined
    const { events, token } = await readRows(source, options, {
      put: table.insert,
      onEvent(event) {
        content.add(event)
        if (last?.partition !== event.position.partition || last.index !== event.position.index) commands += 1
        last = event.position
      },
    })
    table.commit()
    return { events, commands, hash: content.text(), token, resumedAfter: 0, remarks: source.remarks() }
  } finally {
    db.close()
  }
}
