// The derived tables of glyn.db: caches, work lists and counts. A damaged one is replaced and rebuilt.
import type { Database } from 'better-sqlite3'
import { isCorrupt } from '../sqlite-errors.ts'
import { recountEventKinds } from './recount-event-kinds.ts'

/** `event_kinds` comes last, because the recount reads blocks, and that uses the other tables. */
const derivedTables = [
  'snapshots',
  'block_streams',
  'fetched_blocks',
  'block_rewrites',
  'event_kinds',
] as const

export type DerivedTable = (typeof derivedTables)[number]

/** Reads the tables and their indexes completely. */
export function findDamagedTables(
  database: Database,
  among: readonly DerivedTable[] = derivedTables,
): readonly DerivedTable[] {
  // The page cache may hold a good copy of a page that another connection found damaged on the disk.
  database.pragma('shrink_memory')
  return among.filter(table => {
    try {
      return database.pragma(`integrity_check(${table})`, { simple: true }) !== 'ok'
    } catch (error) {
      if (isCorrupt(error)) return true
      throw error
    }
  })
}

/** Must be called in a transaction. The caches start empty and fill as they are used. */
export function rebuildTables(database: Database, tables: readonly DerivedTable[]): void {
  for (const table of tables) {
    replaceWithEmpty(database, table)
    if (table === 'block_rewrites') listRewrites(database)
    if (table === 'event_kinds') recountEventKinds(database)
  }
  // The damage may have made a rewrite fail, which marked its block as impossible to rewrite.
  database.exec('update block_rewrites set is_due = 1 where is_due = 2')
}

/**
 * Abandons the old pages, which stay unused until a `vacuum`. `drop table` would follow the damaged pointers: it would fail, or free pages
 * that belong to the history.
 */
function replaceWithEmpty(database: Database, table: DerivedTable): void {
  const definitions = database
    .prepare<[string], string>(
      "select sql from sqlite_schema where tbl_name = ? and sql is not null order by type = 'index'",
    )
    .pluck()
    .all(table)
  database.unsafeMode(true)
  try {
    database.exec('pragma writable_schema = on')
    database.prepare('delete from sqlite_schema where tbl_name = ?').run(table)
  } finally {
    database.exec('pragma writable_schema = reset')
    database.unsafeMode(false)
  }
  for (const sql of definitions) database.exec(sql)
}

/**
 * Lists the blocks that still hold removed events. Readers cache an open block for as long as its `rewrites` stays the same. The old
 * values are lost, so every block gets one that it cannot have had before.
 */
function listRewrites(database: Database): void {
  database
    .prepare(
      `insert into block_rewrites (block, rewrites, is_due)
       select number, ?, number in (
         select block from removals
         join block_aggregates using (aggregate_type, aggregate_id)
         join block_places on aggregate = block_aggregates.number and sequence <= through_sequence)
       from blocks`,
    )
    .run(Date.now())
}
