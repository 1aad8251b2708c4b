// Keeps a query's writes inside the transaction that stores its checkpoint. A write that is committed without the
// checkpoint would be repeated with every retry.
import { AsyncLocalStorage } from 'node:async_hooks'
import type { Database } from 'better-sqlite3'
import { explainMismatch } from './full-text-mismatch.ts'
import { DrainableRows } from './read-only.ts'
import type { UnsafeWrites } from './unsafe-writes.ts'
import type { Method } from './user-statement.ts'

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

/** Call this after code was terminated, which skips its `finally` blocks. */
export function abandonContext(): void {
  isInContext = false
}

/** The results of a write that is skipped. */
const skipped = { run: { changes: 0, lastInsertRowid: 0 }, get: undefined, all: [], iterate: [].values() }
/** Ends a loop that waits for the effect of a skipped write. */
const skipsMax = 10_000

/** Calls `handle` or `onMessage` in the node's transaction, which they cannot end. */
export type TransactionGuard = (call: () => unknown) => unknown

/** The rules for the statements of `handle` and `onMessage`. `db` only identifies the query's handle. */
export function guardTransaction(db: Database, own: Database, unsafeWrites: UnsafeWrites) {
  let isEntered = false
  /** The error with which SQLite has rolled back. The query may catch it, so each later statement throws it again. */
  let rolledBack: Error | undefined
  /** An iterator that stays open would block both the commit and the rollback. */
  const iterators: DrainableRows[] = []

  /** A late write is skipped, and fails the query. It does not throw, because an error in a timer would end the thread or the program. */
  function outside(method: Method, mayWrite: boolean, execute: () => unknown): unknown {
    const origin = calls.getStore()
    // The versions of a query that is passed in code share its variables, so the event would count twice in the newer one.
    if (isInContext && mayWrite && origin?.db !== db)
      throw new Error(
        'the query wrote to the read model of another version. Use the db that handle receives, and keep no statement in a variable between calls',
      )
    if (origin?.db !== db || !(mayWrite || origin.isRefused)) return execute()
    if (++origin.skips > skipsMax)
      throw new Error('a query wrote after its transaction; handle and onMessage must be synchronous')
    // A call that has returned a promise was rolled back, so its events are not lost.
    if (!origin.isRefused) unsafeWrites.refuseLate()
    return skipped[method]
  }

  function inside<Result>(isEnding: boolean | undefined, execute: () => Result): Result {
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

  function track(source: IterableIterator<unknown>): IterableIterator<unknown> {
    if (!isEntered) return source
    const rows = new DrainableRows(source)
    iterators.push(rows)
    return rows
  }

  function drainIterators(): void {
    for (const rows of iterators) rows.drain()
  }

  const enter: TransactionGuard = call => {
    if (!isInContext) return inOneContext(db, () => enter(call))
    unsafeWrites.checkWhole()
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
      throw explainMismatch(own, error)
    } finally {
      isEntered = false
      rolledBack = undefined
      while (iterators.length > 0) iterators.pop()?.return()
    }
  }
  return { enter, isEntered: () => isEntered, inside, outside, track, drainIterators }
}
