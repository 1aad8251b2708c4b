// Keeps a query's writes inside the transaction that stores its checkpoint. A write that is committed without the
// checkpoint would be repeated with every retry.
import { AsyncLocalStorage } from 'node:async_hooks'
import type { Database } from 'better-sqlite3'
import { explainMismatch } from './full-text-mismatch.ts'

/** The calls to which the running code belongs. `refused` is their connection, once one of them has returned a promise. */
const calls = new AsyncLocalStorage<{ refused?: Database }>()
let isInContext = false

/** Lets the guarded calls within `action` share one async context, because creating one for each would slow down rebuilds. */
export function inOneContext<Result>(action: () => Result): Result {
  if (isInContext) return action()
  isInContext = true
  try {
    return calls.run({}, action)
  } finally {
    isInContext = false
  }
}

const quotedOrComment = /'[^']*'|"[^"]*"|`[^`]*`|\[[^\]]*\]|--[^\n]*|\/\*.*?\*\//gs
const trigger = /\bcreate\s+(?:temp\w*\s+)?trigger\b.*?;\s*end\b/gis
const ending = /(?:^|;)\s*(?:commit|end|rollback(?![^;]*\bto\b))\b/i

const endsTransaction = (sql: string): boolean =>
  /commit|end|rollback/i.test(sql) && ending.test(sql.replace(quotedOrComment, ' ').replace(trigger, ''))

/** Calls `handle` or `onMessage` in the node's transaction, which they cannot end. */
export type TransactionGuard = (call: () => unknown) => unknown

/** Call it before the query's code gets the connection. Statements that were prepared earlier are not affected. */
export function guardTransaction(db: Database): TransactionGuard {
  let isEntered = false
  /** The error with which SQLite has rolled back. The query may catch it, so each later statement throws it again. */
  let rolledBack: Error | undefined
  /** An iterator that stays open would block both the commit and the rollback. */
  const iterators: Iterator<unknown>[] = []

  function guarded<Result>(isEnding: boolean, execute: () => Result): Result {
    if (!isInContext && calls.getStore()?.refused === db)
      throw new Error('a query wrote after its transaction; handle and onMessage must be synchronous')
    if (!isEntered) return execute()
    if (rolledBack !== undefined) throw rolledBack
    if (isEnding)
      throw new Error(
        'a statement would have ended the transaction; a query must not commit or roll back. Use db.transaction() or a savepoint',
      )
    try {
      return execute()
    } catch (error) {
      if (db.inTransaction || !(error instanceof Error)) throw error
      if ('code' in error && String(error.code).startsWith('SQLITE_CONSTRAINT'))
        error.message +=
          '; SQLite has rolled back the whole transaction. Use ABORT or IGNORE instead of ROLLBACK'
      rolledBack = error
      throw error
    }
  }

  const exec = db.exec.bind(db)
  db.exec = source => guarded(isEntered && endsTransaction(source), () => exec(source))
  const prepare = db.prepare.bind(db)
  db.prepare = ((source: string) => {
    const statement = prepare(source)
    const iterate = statement.iterate.bind(statement)
    statement.iterate = (...values) => {
      const rows = iterate(...values)
      if (isEntered) iterators.push(rows)
      return rows
    }
    if (statement.reader && statement.readonly) return statement
    const isEnding = endsTransaction(source)
    for (const name of ['run', 'get', 'all', 'iterate'] as const) {
      const original: (...values: unknown[]) => unknown = statement[name].bind(statement)
      const value = (...values: unknown[]): unknown => guarded(isEnding, () => original(...values))
      Object.defineProperty(statement, name, { value, writable: true })
    }
    return statement
  }) as Database['prepare']

  return function enter(call): unknown {
    if (!isInContext) return inOneContext(() => enter(call))
    isEntered = true
    try {
      const result = call()
      if (typeof result === 'object' && result !== null && 'then' in result) {
        // The caller refuses a promise, but its code continues. A query builder even begins to execute in `then`.
        Object.assign(calls.getStore() ?? {}, { refused: db })
        Promise.resolve(result).catch(() => undefined)
      } else if (rolledBack !== undefined) throw rolledBack
      return result
    } catch (error) {
      throw explainMismatch(db, error)
    } finally {
      isEntered = false
      rolledBack = undefined
      while (iterators.length > 0) iterators.pop()?.return?.()
    }
  }
}
