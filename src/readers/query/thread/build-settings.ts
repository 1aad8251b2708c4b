// The SQLite settings with which a large build writes less.
import type { Database } from 'better-sqlite3'

/** SQLite writes a changed page each time that it has to leave the cache. */
const cacheFactor = 4
const tempStoreInMemory = 2

/** Returns a function that restores the settings. Neither may be called in a transaction. */
export function useBuildSettings(
  db: Database,
  { cacheBytes, logPages }: { readonly cacheBytes: number; readonly logPages: number },
): () => void {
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
  // Once one savepoint has overflowed into a temporary file, all later ones of the transaction are written there too.
  write(-Math.ceil(Math.max(ownBytes, cacheFactor * cacheBytes) / 1024), logPages, tempStoreInMemory)
  return () => write(...before)
}
