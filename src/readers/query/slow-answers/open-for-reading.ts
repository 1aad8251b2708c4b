// Opens a read model read-only for the query's code. `init` runs on that connection too, because answers may need its
// functions, settings, temporary tables and statements. Its writes are skipped: the query's thread has made them. Their
// results are unknown here, so code that uses one fails, and the thread answers instead.
import Sqlite, { type Database, type Statement } from 'better-sqlite3'
import { type SharedConnection, shareConnection } from '../thread/guards/share-connection.ts'

export interface ReadingConnection extends SharedConnection {
  readonly db: Database
  /** Returns the error if code has asked for the result of a write since the last call. That code may have caught it. */
  takeRefusal(): Error | undefined
}

const creation = /\bcreate\s+(?:unique\s+|virtual\s+)?(?:table|view|index|trigger)\b(?!\s+if\s+not\s)/gi

const failedWith = (error: unknown, code: string): boolean =>
  error instanceof Sqlite.SqliteError && error.code === code

/** While `isAnswering`, a write throws instead. Throws SQLite's errors. */
export function openForReading(path: string, isAnswering: () => boolean): ReadingConnection {
  const db = new Sqlite(path, { readonly: true, fileMustExist: true })
  const [prepare, exec, pragma] = [db.prepare.bind(db), db.exec.bind(db), db.pragma.bind(db)]
  let refusal: Error | undefined

  const refusing = (what: string) => (): never => {
    refusal = new Error(
      `init uses ${what} of a write, which the process for slow answers skips. Read the value with a select instead`,
    )
    throw refusal
  }
  const unknownResult: unknown = Object.defineProperties(
    {},
    {
      changes: { get: refusing('the changes'), enumerable: true },
      lastInsertRowid: { get: refusing('the lastInsertRowid'), enumerable: true },
    },
  )
  const skipped = { run: () => unknownResult, get: refusing('the row'), all: refusing('the rows') }
  for (const name of ['changes', 'last_insert_rowid']) db.function(name, refusing(`the ${name}()`))

  function takeRefusal(): Error | undefined {
    const taken = refusal
    refusal = undefined
    return taken
  }

  function skipping<Values extends unknown[], Result>(
    run: (...values: Values) => Result,
    instead: () => Result,
  ) {
    return (...values: Values): Result => {
      try {
        return run(...values)
      } catch (error) {
        if (isAnswering() || !failedWith(error, 'SQLITE_READONLY')) throw error
        return instead()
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

  db.exec = skipping(exec, () => db)
  db.pragma = skipping(pragma, () => [])
  db.prepare = ((source: string) => {
    const statement = compile(source)
    if (statement.readonly) return statement
    for (const name of ['run', 'get', 'all'] as const) {
      const value = skipping<unknown[], unknown>(statement[name].bind(statement), skipped[name])
      Object.defineProperty(statement, name, { value })
    }
    return statement
  }) as Database['prepare']
  return { ...shareConnection(db), db, takeRefusal }
}
