// The write-ahead log of the database, as one connection sees it.
import type { Database } from 'better-sqlite3'

export interface Wal {
  /** Pages in it, and how many of them the database file lacks. */
  state(): { readonly pages: number; readonly left: number }
  /**
   * Copies into the database file what no reader keeps it from, and syncs both files. Waits for nobody, and does nothing while
   * another connection is at it. When nothing is left and nobody reads in the WAL, the next commit begins it anew. Throws
   * what SQLite throws.
   */
  checkpoint(): void
  /** Empties the file. Waits up to `waitMs` for readers to leave it, and returns false if they do not. */
  truncate(waitMs?: number): boolean
}

type WalRow = readonly [busy: number, log: number, checkpointed: number]

export function createWal(database: Database): Wal {
  // Asked after each commit, and planned anew each time: objects would need a new function for that, too.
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
