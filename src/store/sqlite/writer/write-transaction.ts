// SQLite allows one writer at a time, and another program may hold the lock for minutes. These transactions wait for it
// as long as the caller allows.
import type { Database } from 'better-sqlite3'
import { isLocked } from '../sqlite-errors.ts'

export interface LockWaiting {
  /** Called after each busy timeout. Throw to give up. */
  onLocked(error: unknown): void
  /** Called when the lock was acquired after a wait. */
  onUnlocked(): void
  /** The transaction was rolled back, and this error is about to be thrown. */
  onFailed?(error: unknown): void
}

/**
 * Returns a transaction that waits for the write lock as long as `waiting` allows. Any failure after it has begun is
 * thrown, so `work` runs at most once.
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
 * Runs transactions without fsync. A crash may lose the last of them entirely, which leaves the rows where they were.
 * WAL frames are ordered, so the next synced commit makes them durable too.
 */
export function unsynced(database: Database, action: () => void): void {
  database.exec('pragma synchronous = normal')
  try {
    action()
  } finally {
    database.exec('pragma synchronous = full')
  }
}

/** Gives up after the busy timeout. */
export const waitNoLonger: LockWaiting = {
  onLocked(error) {
    throw error
  },
  onUnlocked() {},
}
