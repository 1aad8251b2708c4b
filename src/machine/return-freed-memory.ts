// Returns memory that the C library has kept to the operating system.
import Sqlite, { type Database } from 'better-sqlite3'

/** glibc keeps freed pages until `malloc_trim`. Node.js cannot call that, but SQLite can, as an extension's entry point. */
export function returnFreedMemory(): void {
  const db = new Sqlite(':memory:') as Database & { loadExtension(file: string, entry: string): void }
  try {
    if (process.platform === 'linux') db.loadExtension('libc.so.6', 'malloc_trim')
  } catch (error) {
    // SQLite reports an error if memory was released, or if the C library is not glibc.
    if (!(error instanceof Sqlite.SqliteError)) throw error
  }
  db.close()
}
