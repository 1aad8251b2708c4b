// SQLite reports corruption if a query lets a full-text index differ from its content. A rebuild would repeat that mistake.
import Sqlite, { type Database } from 'better-sqlite3'
import { virtualTables } from '../scrub/virtual-tables.ts'

/** Turns such a report into an ordinary error of the query's code. Returns every other error as it is. */
export function explainMismatch(db: Database, error: unknown): unknown {
  if (!(error instanceof Sqlite.SqliteError) || error.code !== 'SQLITE_CORRUPT_VTAB' || !db.open) return error
  const names = virtualTables(db).flatMap(({ name, sql }) => (/\bcontent\s*=/i.test(sql) ? name : []))
  if (names.length === 0) return error
  const text = `the full-text index ${names.join(' or ')} does not match its content (${error.message}). Update the index with every row, and delete only values that it has. If the code does so, rebuild the query`
  return Object.assign(new Error(text), { stack: error.stack })
}
