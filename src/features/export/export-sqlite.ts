// Writes an export as a SQLite database, for SQL and BI tools. It cannot be imported or resumed.
import { createReadStream, existsSync } from 'node:fs'
import { open, rename, rm } from 'node:fs/promises'
import { dirname } from 'node:path'
import { text } from 'node:stream/consumers'
import Sqlite from 'better-sqlite3'
import { GlynError } from '../../core/errors.ts'
import type { Position } from '../../core/position.ts'
import { toFileError } from '../../platform/file-error.ts'
import { createContentHash } from '../../store/content-hash.ts'
import { createEventsTable } from '../../store/sqlite/events-table.ts'
import { syncDirectory } from '../../store/sync-directory.ts'
import type { EventSource } from './event-source.ts'
import { type RowOptions, readRows } from './read-rows.ts'
import { type ExportSummary, lockPart, partOf, refuseExisting } from './run-export.ts'

const sqliteMagic = 'SQLite format 3\0'

/**
 * Writes `<file>.part`, and renames it once it is durable. A failure removes the partial file. Throws INVALID_ARGUMENT if
 * `file` exists, or if the partial file has another format or is still being written.
 */
export async function exportToSqlite(
  source: EventSource,
  file: string,
  options: RowOptions,
): Promise<ExportSummary> {
  const part = partOf(file)
  const unlock = lockPart(part)
  try {
    refuseExisting(file)
    if (existsSync(part)) await removeStalePart(part)
    // SQLite would create a file that other users can read.
    const handle = await open(part, 'wx', 0o600)
    try {
      const summary = await fill(source, part, options)
      await handle.sync()
      await handle.close()
      await rename(part, file)
      syncDirectory(dirname(file))
      return summary
    } catch (error) {
      await handle.close()
      await rm(part, { force: true })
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

async function fill(source: EventSource, path: string, options: RowOptions): Promise<ExportSummary> {
  const db = new Sqlite(path, { fileMustExist: true })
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

/** Removes what a killed SQLite export left behind. The part of a text export can be resumed, so it is kept. */
async function removeStalePart(part: string): Promise<void> {
  const beginning = await text(createReadStream(part, { end: sqliteMagic.length - 1 }))
  if (!sqliteMagic.startsWith(beginning))
    throw new GlynError(
      'INVALID_ARGUMENT',
      `${part} is not part of a SQLite export. Move it away, or name another file.`,
    )
  await rm(part)
}
