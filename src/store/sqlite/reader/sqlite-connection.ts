// Read-only connections for the main thread and for query workers.
import Database from 'better-sqlite3'

/** The page cache size for random reads. */
const cacheBytesDefault = 64 * 1024 * 1024

/**
 * SQLite replans a statement on every call if a bound value might affect the plan, such as a limit or an equality on a
 * sorted column. That takes several times as long as the call. A unary plus hides the value from the planner and has no
 * other effect.
 */
export const plannedOnce = (sql: string): string => sql.replace(/(?<=[\s(,=<>])(\?|:[a-z]+)/gi, '+$1')

/** Opens a connection for internal statements, to which it applies {@link plannedOnce}. Throws SQLite errors. */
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

/** Makes every commit durable. The connection must come from `openDatabase`. */
export function syncCommits(database: Database.Database): void {
  database.pragma('synchronous = full')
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
