// The temporary databases in which `check` keeps the history and builds read models.
import Sqlite, { type Database, type Statement } from 'better-sqlite3'

const cacheKibibytes = 4096
/** Larger pages outlive two garbage collections, and then fill the old generation. */
const pageRowsMax = 200
const pageCharactersMax = 1024 * 1024

/**
 * For an empty path, SQLite creates a file with mode 0600 and unlinks it at once. No other user can open it, and it
 * disappears with the process, even after SIGKILL.
 */
export function openScratchDatabase(): Database {
  const db = new Sqlite('')
  db.pragma('temp_store = file')
  db.pragma(`cache_size = -${cacheKibibytes}`)
  return db
}

/** Yields the rows of a statement in pages of bounded size. */
export function* pagesOf<Row extends readonly unknown[], Item>(
  statement: Statement,
  parameters: readonly unknown[],
  toItem: (row: Row) => Item,
): Generator<readonly Item[]> {
  let page: Item[] = []
  let characters = 0
  for (const row of statement.raw().iterate(...parameters) as Iterable<Row>) {
    page.push(toItem(row))
    for (const value of row) if (typeof value === 'string') characters += value.length
    if (page.length < pageRowsMax && characters < pageCharactersMax) continue
    yield page
    page = []
    characters = 0
  }
  if (page.length > 0) yield page
}
