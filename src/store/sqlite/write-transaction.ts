// SQLite lets one connection write at a time. Another program may hold that lock for minutes: our transactions wait for it, as
// long as whoever runs them wants to.
import type { Database } from 'better-sqlite3'
import { isLocked } from './sqlite-errors.ts'

export interface LockWaiting {
  /** Called after each busy timeout that the lock was not free. Throws to give up. */
  onLocked(error: unknown): void
  /** It was free again, and the transaction has begun. */
  onUnlocked(): void
  /** The transaction was rolled back, and this error is about to be thrown. */
  onFailed?(error: unknown): void
}

/**
 * A transaction that waits for the write lock as long as `waiting` lets it. Whatever fails after it has begun is thrown: `work`
 * runs at most once.
 */
export function prepareTransaction<Parameter>(
  database: Database,
  work: (parameter: Parameter) => void,
  waiting: LockWaiting,
): (parameter: Parameter) => void {
  let hasBegun = false
  let hasWaited = false
  const transaction = database.transaction((parameter: Parameter) => {
    hasBegun = true
    if (hasWaited) waiting.onUnlocked()
    work(parameter)
  })
  return parameter => {
    hasBegun = false
    hasWaited = false
    for (;;) {
      try {
        transaction.immediate(parameter)
        return
      } catch (error) {
        if (hasBegun || !isLocked(error)) {
          waiting.onFailed?.(error)
          throw error
        }
        waiting.onLocked(error)
        hasWaited = true
      }
    }
  }
}

/**
 * Not synced: until a later commit is, a crash loses the last of these transactions whole, and the rows are where they were before. The
 * frames of the WAL count in their order, so a commit that is synced takes those before it along.
 */
export function unsynced(database: Database, action: () => void): void {
  database.exec('pragma synchronous = normal')
  try {
    action()
  } finally {
    database.exec('pragma synchronous = full')
  }
}

/** For those who do not wait longer than the busy timeout. */
export const waitNoLonger: LockWaiting = {
  onLocked(error) {
    throw error
  },
  onUnlocked() {},
}
