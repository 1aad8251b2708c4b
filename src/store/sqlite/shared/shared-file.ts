// The synchronous operations on a SQLite file that several nodes share. They run in a thread but do not depend on that.
import type { Database } from 'better-sqlite3'
import { invariant } from '../../../core/assert.ts'
import { GlynError } from '../../../core/errors.ts'
import { quoted } from '../../../machine/shell-syntax.ts'
import { openDatabase } from '../../open-database.ts'
import type { Row, RowChange, RowRange } from '../../row-store.ts'
import { sharedStoreRefusal } from '../../shared-store-refusal.ts'
import { plannedOnce, syncCommits } from '../reader/sqlite-connection.ts'

/** `PRAGMA application_id`: 'glys' in ASCII. It tells shared files from those of single nodes and other databases. */
const applicationId = 0x676c7973
/** `PRAGMA user_version`. Releases up to 0.12.0 wrote format 1, which has to be migrated. */
const format = 2
/** How long a call waits for another process to commit. It is below a node's deadline, so the error can name that process. */
const busyTimeoutMs = 5000

/** The methods throw SQLite errors. */
export interface SharedFile {
  read(range: RowRange): readonly Row[]
  /** Makes the writes in order, in one transaction with one fsync. */
  write(writes: readonly (readonly RowChange[])[]): readonly boolean[]
  close(): void
}

/** Returns false if the file is empty. Throws STORE_FORMAT for any other content than a store of this format. */
function hasStore(database: Database, path: string): boolean {
  if (database.prepare('select 1 from sqlite_schema limit 1').get() === undefined) return false
  const pragma = (name: string): number => Number(database.pragma(name, { simple: true }))
  const refusal = (why: string) => new GlynError('STORE_FORMAT', `store ${path}: ${why}`)
  if (pragma('application_id') !== applicationId)
    throw refusal('it is a SQLite database, but not a store that nodes share; use a separate file')
  const found = pragma('user_version')
  if (found < format) throw sharedStoreRefusal(`store ${path}: it is`, quoted(path))
  if (found > format)
    throw refusal(`it has format ${found}; this version reads format ${format}. Use a newer glyn-node`)
  return true
}

/** Opens or creates the file, which several processes may do concurrently. Throws SQLite errors and STORE_FORMAT. */
export function openSharedFile(path: string): SharedFile {
  const database = openDatabase(path, { timeout: busyTimeoutMs })
  try {
    // A file that is refused must not be changed.
    const exists = hasStore(database, path)
    const mode = database.pragma('journal_mode = wal', { simple: true })
    invariant(mode === 'wal', `store ${path}: journal_mode is ${mode}, not wal`)
    syncCommits(database)
    database.pragma('cell_size_check = on')
    // Destroyed keys and removed events must not stay in free pages.
    database.pragma('secure_delete = on')
    const create = database.transaction(() => {
      if (hasStore(database, path)) return
      database.exec('create table glyn (key text primary key, value text not null) strict')
      database.pragma(`application_id = ${applicationId}`)
      database.pragma(`user_version = ${format}`)
    })
    if (!exists) create.immediate()
    // Compiled with SQLITE_DEFAULT_WAL_SYNCHRONOUS=1, SQLite may fall back to NORMAL at the first write.
    const synchronous = database.pragma('synchronous', { simple: true })
    invariant(synchronous === 2, `store ${path}: synchronous is ${synchronous}, not 2 (full)`)
    return createSharedFile(database)
  } catch (error) {
    database.close()
    throw error
  }
}

function createSharedFile(database: Database): SharedFile {
  const range = database.prepare<[string, string, number], Row>(
    plannedOnce('select key, value from glyn where key >= ? and key < ? order by key limit ?'),
  )
  const get = database.prepare<[string], string>('select value from glyn where key = ?').pluck()
  const put = database.prepare(
    'insert into glyn values (?, ?) on conflict do update set value = excluded.value',
  )
  const remove = database.prepare('delete from glyn where key = ?')

  function write(changes: readonly RowChange[]): boolean {
    if (changes.some(({ key, expected }) => expected !== undefined && expected !== (get.get(key) ?? null)))
      return false
    for (const { key, value } of changes) {
      if (value === null) remove.run(key)
      else put.run(key, value)
    }
    return true
  }

  const writeAll = database.transaction((writes: readonly (readonly RowChange[])[]) => writes.map(write))
  return {
    read: ({ from, to, limit }) => range.all(from, to, limit),
    write: writes => writeAll.immediate(writes),
    close: () => void database.close(),
  }
}
