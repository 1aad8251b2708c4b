// The settings with which a large build writes less.
import type { Database } from 'better-sqlite3'

export interface BuildPlan {
  /** How long a transaction stays open. */
  readonly openMs: number
  /** The write-ahead log is copied into the database when it has this many pages. */
  readonly logPages: number
  /** SQLite writes a changed page each time that it has to leave the cache. */
  readonly cacheBytes: number
}

type Share = { readonly memoryBytes: number; readonly diskBytes: number }

/** Beyond this size, the interval grows in proportion to the read model, so the bytes written per event do not. */
const smallBytes = 16 * 1024 ** 2
/** With the last batch and the commit itself, a kill then costs at most ten seconds of work. */
const openMsMax = 8000
const tempStoreInMemory = 2

/** Adapts the plan to the size of the read model. `logPages` never grows, because a long fsync would delay commands. */
export function growPlan(small: BuildPlan, db: Pick<Database, 'pragma'>, share: Share): BuildPlan {
  const pageBytes = Number(db.pragma('page_size', { simple: true }))
  const bytes = Number(db.pragma('page_count', { simple: true })) * pageBytes
  // A long transaction may write every page of the read model to the log.
  const factor = bytes > share.diskBytes ? 1 : Math.max(1, bytes / smallBytes)
  return {
    openMs: Math.min(openMsMax, Math.round(small.openMs * factor)),
    logPages: Math.min(small.logPages, Math.floor(share.diskBytes / pageBytes) + 1),
    cacheBytes: Math.min(share.memoryBytes, Math.max(small.cacheBytes, 2 * bytes)),
  }
}

/** Returns a function that applies a plan, or restores the settings for null. It must not be called in a transaction. */
export function useBuildSettings(db: Database): (plan: Omit<BuildPlan, 'openMs'> | null) => void {
  const read = (name: string): number => Number(db.pragma(name, { simple: true }))
  const write = (cacheSize: number, checkpointPages: number, tempStore: number): void => {
    db.pragma(`cache_size = ${cacheSize}`)
    db.pragma(`wal_autocheckpoint = ${checkpointPages}`)
    // Changing this setting would drop the query's temporary tables.
    if (db.prepare('select 1 from sqlite_temp_master').get() === undefined)
      db.pragma(`temp_store = ${tempStore}`)
  }
  const before = [read('cache_size'), read('wal_autocheckpoint'), read('temp_store')] as const
  // A negative size is in KiB. The query may have chosen a larger cache itself.
  const ownBytes = before[0] < 0 ? -1024 * before[0] : before[0] * read('page_size')
  return plan => {
    if (plan === null) write(...before)
    // Once one savepoint has overflowed into a temporary file, all later ones of the transaction are written there too.
    else write(-Math.ceil(Math.max(ownBytes, plan.cacheBytes) / 1024), plan.logPages, tempStoreInMemory)
  }
}
