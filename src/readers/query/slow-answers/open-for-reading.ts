// Opens a read model read-only for the query's code. `init` runs on that connection too, because answers may need its
// functions, settings, temporary tables and statements. Its writes are skipped: the query's thread has made them.
import Sqlite, { type Database, type Statement } from 'better-sqlite3'
import { type SharedConnection, shareConnection } from '../thread/guards/share-connection.ts'

export interface ReadingConnection extends SharedConnection {
  readonly db: Database
}

const skipped = { run: { changes: 0, lastInsertRowid: 0 }, get: undefined, all: [] }
const creation = /\bcreate\s+(?:unique\s+|virtual\s+)?(?:table|view|index|trigger)\b(?!\s+if\s+not\s)/gi

const failedWith = (error: unknown, code: string): boolean =>
  error instanceof Sqlite.SqliteError && error.code === code

/** While `isAnswering`, a write throws instead. Throws SQLite's errors. */
export function openForReading(path: string, isAnswering: () => boolean): ReadingConnection {
  const db = new Sqlite(path, { readonly: true, fileMustExist: true })
  const [prepare, exec, pragma] = [db.prepare.bind(db), db.exec.bind(db), db.pragma.bind(db)]

  function skipping<Values extends unknown[], Result>(run: (...values: Values) => Result, instead: Result) {
    return (...values: Values): Result => {
      try {
        return run(...values)
      } catch (error) {
        if (isAnswering() || !failedWith(error, 'SQLITE_READONLY')) throw error
        return instead
      }
    }
  }

  /** After a skipped `drop view`, the `create view` that follows finds the view. */
  function compile(source: string): Statement {
    try {
      return prepare(source)
    } catch (error) {
      if (isAnswering() || !failedWith(error, 'SQLITE_ERROR')) throw error
      return prepare(source.replace(creation, '$& if not exists'))
    }
  }

  db.exec = skipping(exec, db)
  db.pragma = skipping(pragma, [])
  db.prepare = ((source: string) => {
    const statement = compile(source)
    if (statement.readonly) return statement
    for (const name of ['run', 'get', 'all'] as const) {
      const value = skipping<unknown[], unknown>(statement[name].bind(statement), skipped[name])
      Object.defineProperty(statement, name, { value })
    }
    return statement
  }) as Database['prepare']
  return { ...shareConnection(db, false), db }
}
