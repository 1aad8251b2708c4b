// Drops the log's two indexes on random keys while a new file is filled, and builds them afterwards. Row by row, each
// insert would rewrite a page of each index. A build sorts the keys, and writes every page once.
import { dirname } from 'node:path'
import type { Database } from 'better-sqlite3'

/** Returns the function that builds them again. Until then, the file is unusable, also after a crash. */
export function deferIndexes(database: Database): () => void {
  const indexes = database
    .prepare<[], { readonly name: string; readonly sql: string }>(
      "select name, sql from sqlite_schema where name in ('log_by_aggregate', 'log_by_command')",
    )
    .all()
  for (const { name } of indexes) database.exec(`drop index ${name}`)
  return () => {
    // The keys may not fit in memory, and in a container only the data directory may be writable. That directory is a
    // setting of the whole process, which does nothing else during a restore.
    database.pragma('temp_store = file')
    database.pragma(`temp_store_directory = '${dirname(database.name).replaceAll("'", "''")}'`)
    try {
      for (const { sql } of indexes) database.exec(sql)
    } finally {
      database.pragma("temp_store_directory = ''")
      database.pragma('temp_store = memory')
    }
  }
}
