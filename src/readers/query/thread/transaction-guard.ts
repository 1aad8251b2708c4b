// Keeps a query's writes inside the transaction that stores its checkpoint. A write that is committed without the
// checkpoint would be repeated with every retry.
import { AsyncLocalStorage } from 'node:async_hooks'
import type { Database } from 'better-sqlite3'
import { explainMismatch } from './full-text-mismatch.ts'
import { type UnsafeWrite, writesAttached } from './unsafe-writes.ts'

/** The calls to which the running code belongs. They are refused once one of them has returned a promise. */
const calls = new AsyncLocalStorage<{ readonly db: Database; isRefused?: true; skips: number }>()
let isInContext = false

/** Lets the guarded calls within `action` share one async context, because creating one for each would slow down rebuilds. */
export function inOneContext<Result>(db: Database, action: () => Result): Result {
  if (isInContext) return action()
  isInContext = true
  try {
    return calls.run({ db, skips: 0 }, action)
  } finally {
    isInContext = false
  }
}

const quotedOrComment = /'[^']*'|"[^"]*"|`[^`]*`|\[[^\]]*\]|--[^\n]*|\/\*.*?\*\//gs
const trigger = /\bcreate\s+(?:temp\w*\s+)?trigger\b.*?;\s*end\b/gis
const ending = /(?:^|;)\s*(?:commit|end|rollback(?![^;]*\bto\b))\b/i

const endsTransaction = (sql: string): boolean =>
  /commit|end|rollback/i.test(sql) && ending.test(sql.replace(quotedOrComment, ' ').replace(trigger, ''))

/** The results of a write that is skipped. */
const skipped = { run: { changes: 0, lastInsertRowid: 0 }, get: undefined, all: [], iterate: [].values() }
/** Ends a loop that waits for the effect of a skipped write. */
const skipsMax = 10_000

/** Calls `handle` or `onMessage` in the node's transaction, which they cannot end. */
export type TransactionGuard = (call: () => unknown) => unknown

/** Call it before the query's code gets the connection. Statements that were prepared earlier are not affected. */
export function guardTransaction(db: Database, onUnsafe: (kind: UnsafeWrite) => void): TransactionGuard {
  let isEntered = false
  /** The error with which SQLite has rolled back. The query may catch it, so each later statement throws it again. */
  let rolledBack: Error | undefined
  /** An iterator that stays open would block both the commit and the rollback. */
  const iterators: Iterator<unknown>[] = []
  const changes = db.prepare('select total_changes()').pluck()
  let mayHaveAttached = false

  /** A late write may be correct, like a debounced summary, so it is only reported. An error in a timer would end the thread. */
  function outside<Result>(source: string, ifSkipped: Result, execute: () => Result): Result {
    const origin = calls.getStore()
    if (origin?.db !== db || source.includes('glyn_')) return execute()
    if (origin.isRefused && ++origin.skips > skipsMax)
      throw new Error('a query wrote after its transaction; handle and onMessage must be synchronous')
    const before = changes.get()
    const result = origin.isRefused ? ifSkipped : execute()
    if (origin.isRefused || changes.get() !== before) onUnsafe('late')
    return result
  }

  function inside<Result>(isEnding: boolean, execute: () => Result): Result {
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
  db.exec = source => {
    mayHaveAttached ||= /\battach\b/i.test(source)
    if (!isEntered) return outside(source, db, () => exec(source))
    if (mayHaveAttached && writesAttached(db, source)) onUnsafe('attached')
    return inside(endsTransaction(source), () => exec(source))
  }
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
    mayHaveAttached ||= /\battach\b/i.test(source)
    const isAttached = mayHaveAttached && !statement.readonly && writesAttached(db, source)
    for (const name of ['run', 'get', 'all', 'iterate'] as const) {
      const original: (...values: unknown[]) => unknown = statement[name].bind(statement)
      const value = (...values: unknown[]): unknown => {
        if (!isEntered) return outside(source, skipped[name], () => original(...values))
        if (isAttached) onUnsafe('attached')
        return inside(isEnding, () => original(...values))
      }
      Object.defineProperty(statement, name, { value, writable: true })
    }
    return statement
  }) as Database['prepare']

  return function enter(call): unknown {
    if (!isInContext) return inOneContext(db, () => enter(call))
    isEntered = true
    try {
      const result = call()
      if (typeof result === 'object' && result !== null && 'then' in result) {
        // The caller refuses a promise, but its code continues. A query builder even begins to execute in `then`.
        Object.assign(calls.getStore() ?? {}, { isRefused: true })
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
