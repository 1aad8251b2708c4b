// Opens every SQLite connection that can write to a file. A lint rule enforces that.
import Database from 'better-sqlite3'

/**
 * On macOS, a plain fsync leaves the data in the drive's cache, so a power failure during a checkpoint could corrupt the file.
 * Any connection can run a checkpoint, at the latest when it closes. Other systems ignore `fullfsync`.
 */
export function openDatabase(path: string, options?: Database.Options): Database.Database {
  const database = new Database(path, options)
  try {
    database.pragma('fullfsync = on')
    return database
  } catch (error) {
    database.close()
    throw error
  }
}
