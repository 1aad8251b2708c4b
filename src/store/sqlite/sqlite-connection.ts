// A connection that only reads, for the main thread and for query workers.
import Database from 'better-sqlite3'

/** So much of the database is kept in memory where it is read here and there. */
const cacheBytesDefault = 64 * 1024 * 1024

/**
 * SQLite plans a statement anew for each call, where a bound value might change its plan: a limit, or what a column equals in rows that
 * are sorted. That takes several times as long as the call. It does not look behind a sign, which changes nothing else.
 */
export const plannedOnce = (sql: string): string => sql.replace(/(?<=[\s(,=<>])(\?|:[a-z]+)/gi, '+$1')

/** For our own statements: see {@link plannedOnce}. Throws what SQLite throws. */
export function openReadConnection(path: string, cacheBytes = cacheBytesDefault): Database.Database {
  const database = new Database(path, { readonly: true, fileMustExist: true })
  try {
    database.pragma(`cache_size = ${-cacheBytes / 1024}`)
    database.pragma('cell_size_check = on')
    const prepare = database.prepare.bind(database)
    database.prepare = ((sql: string) => prepare(plannedOnce(sql))) as Database.Database['prepare']
    return database
  } catch (error) {
    database.close()
    throw error
  }
}

/** Every commit waits until the disk has it. macOS says so before that is true, unless it is asked with `fullfsync`; others ignore that. */
export function syncCommits(database: Database.Database): void {
  database.pragma('synchronous = full')
  database.pragma('fullfsync = on')
}

/**
 * Makes a function whose reads all see one state of the database. The transaction ends with a rollback: after a statement has met a
 * damaged page, SQLite fails the commit, even if the reader got by without that page.
 */
export function readTransaction<Parameters extends readonly unknown[], Result>(
  database: Database.Database,
  read: (...parameters: Parameters) => Result,
): (...parameters: Parameters) => Result {
  const begin = database.prepare('begin')
  const rollback = database.prepare('rollback')
  return (...parameters) => {
    if (database.inTransaction) return read(...parameters)
    begin.run()
    try {
      return read(...parameters)
    } finally {
      if (database.inTransaction) rollback.run()
    }
  }
}
