// Read-only connections for the main thread and for query workers.
import Database from 'better-sqlite3'
import { nativeMicrotask } from '../../../time/native-timers.ts'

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
    // SQLite ends a transaction after some errors, even a shared one.
    sharedTransactions.delete(database)
    begin.run()
    try {
      return read(...parameters)
    } finally {
      if (database.inTransaction) rollback.run()
    }
  }
}

/** Identifies the shared transaction of each connection that has one. */
const sharedTransactions = new WeakMap<Database.Database, symbol>()

/**
 * Returns a function that begins a transaction, which all reads share until the microtasks queued so far have run. The first read
 * of a transaction takes locks, and after a commit it empties the page cache. The connection misses commits meanwhile, so its
 * thread must learn of them only through the event loop.
 */
export function prepareSharedTransaction(database: Database.Database): () => void {
  const begin = database.prepare('begin')
  const rollback = database.prepare('rollback')
  function end(): void {
    sharedTransactions.delete(database)
    if (database.open && database.inTransaction) rollback.run()
  }
  return () => {
    if (database.inTransaction) return
    begin.run()
    sharedTransactions.set(database, Symbol())
    nativeMicrotask(end)
  }
}

/** Skips a refresh from the database that has already succeeded in the current shared transaction. */
export function oncePerTransaction(database: Database.Database, refresh: () => void): () => void {
  let refreshedIn: symbol | undefined
  return () => {
    const current = sharedTransactions.get(database)
    if (current !== undefined && current === refreshedIn && database.inTransaction) return
    refresh()
    refreshedIn = current
  }
}
