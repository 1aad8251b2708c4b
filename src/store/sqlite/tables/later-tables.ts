// The tables that came after the last change of format. Releases that do not know one ignore it while it is empty.
import type { Database } from 'better-sqlite3'
import { archivedBlocksTables } from '../blocks/archived-blocks.ts'
import { blockTables } from '../blocks/block-tables.ts'

const statements = blockTables + archivedBlocksTables

/** The writer calls this whenever it opens the database. */
export function createLaterTables(database: Database): void {
  database.transaction(() => database.exec(statements)).immediate()
}

/**
 * Gives a read-only connection an empty temporary table for each one that the file lacks. Offline commands can thereby
 * read the directory of an older release without changing it.
 */
export function standInForLaterTables(database: Database): void {
  const present = new Set(database.prepare('select name from sqlite_schema').pluck().all())
  for (const statement of statements.split(';')) {
    const [, table, indexed] =
      /create table if not exists (\w+)|index if not exists \w+ on (\w+)/.exec(statement) ?? []
    const name = table ?? indexed
    if (name !== undefined && !present.has(name))
      database.exec(statement.replace('create table', 'create temp table'))
  }
}
