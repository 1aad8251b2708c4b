// The write-ahead log of the database, as one connection sees it.
import type { Database } from 'better-sqlite3'

export interface Wal {
  /** Returns the number of pages in the WAL, and how many are not in the database file yet. */
  state(): { readonly pages: number; readonly left: number }
  /**
   * Copies all pages that no reader blocks into the database file, and syncs both files. It never waits, and does
   * nothing during another connection's checkpoint. If no pages and no readers are left, the next commit resets the
   * WAL. Throws SQLite errors.
   */
  checkpoint(): void
  /** Empties the file. Waits up to `waitMs` for readers to leave it, and returns false if they do not. */
  truncate(waitMs?: number): boolean
}

type WalRow = readonly [busy: number, log: number, checkpointed: number]

export function createWal(database: Database): Wal {
  // This runs after each commit and is replanned each time. Raw rows avoid also rebuilding the function that creates
  // row objects.
  const readState = database.prepare<[], WalRow>('pragma wal_checkpoint(noop)').raw()
  const copy = database.prepare('pragma wal_checkpoint(passive)')
  return {
    state() {
      const [, log, checkpointed] = readState.get() ?? [0, 0, 0]
      return { pages: log, left: log - checkpointed }
    },
    checkpoint: () => void copy.get(),
    truncate(waitMs = 0) {
      const busyMs = database.pragma('busy_timeout', { simple: true })
      database.pragma(`busy_timeout = ${waitMs}`)
      try {
        return database.pragma('wal_checkpoint(truncate)', { simple: true }) === 0
      } finally {
        database.pragma(`busy_timeout = ${busyMs}`)
      }
    },
  }
}
