// Removes the words of deleted rows from FTS5 indexes, which keep them until all segments are merged. FTS5's own
// `secure-delete` option covers neither earlier deletions nor the words that are keys of index pages.
import type { Database } from 'better-sqlite3'
import { hasTable } from '../building-mark.ts'

/** The number of index pages that one step writes. */
const mergePages = 64

const quoted = (name: string): string => `"${name.replaceAll('"', '""')}"`

/** Yields after each short transaction. The query may write in between. */
export function* purgeFullTextIndexes(db: Database): Generator<void> {
  const tables = db
    .prepare<[], { readonly name: string; readonly sql: string }>(
      `select name, sql from sqlite_master where type = 'table' and rootpage = 0`,
    )
    .all()
  for (const { name, sql } of tables) {
    if (!/\busing\W+fts5\b/i.test(sql)) continue
    yield* mergeSegments(db, name)
    const isContentless = /\bcontent\s*=\s*(''|"")?\s*[,)]/i.test(sql)
    if (!isContentless && mayKeepDeletions(db, name) && indexesAllRows(db, name))
      db.exec(`insert into ${quoted(name)} (${quoted(name)}) values ('rebuild')`)
  }
}

/** Ends when the present segments are gone, so that new ones cannot keep it running. */
function* mergeSegments(db: Database, name: string): Generator<void> {
  const keys = quoted(`${name}_idx`)
  const findSegment = db.prepare(`select 1 from ${keys} where segid = ?`)
  const changes = db.prepare('select total_changes()').pluck()
  /** A negative number starts to merge all segments, and a positive one continues. Returns whether there was work. */
  const merge = (pages: number): boolean => {
    const before = Number(changes.get())
    db.exec(`insert into ${quoted(name)} (${quoted(name)}, rank) values ('merge', ${pages})`)
    return Number(changes.get()) - before > 1
  }
  let segments = db.prepare(`select distinct segid from ${keys}`).pluck().all()
  for (let hasMerged = merge(-mergePages); hasMerged; hasMerged = merge(mergePages) || merge(-mergePages)) {
    segments = segments.filter(id => findSegment.get(id) !== undefined)
    if (segments.length === 0) return
    yield
  }
}

/**
 * Only a merge into the highest level drops the markers of deleted words. A small index can end up below an empty level,
 * which is two zeros at the end of its structure record.
 */
const mayKeepDeletions = (db: Database, name: string): boolean =>
  db
    .prepare(`select 1 from ${quoted(`${name}_data`)} where id = 10 and substr(block, -2) = x'0000'`)
    .get() !== undefined

/** An index of an external table may leave out or transform rows. Recreating it would then change the answers. */
function indexesAllRows(db: Database, name: string): boolean {
  if (hasTable(db, `${name}_content`)) return true
  try {
    db.exec(`insert into ${quoted(name)} (${quoted(name)}, rank) values ('integrity-check', 1)`)
    return true
  } catch (error) {
    if ((error as { readonly code?: string }).code === 'SQLITE_CORRUPT_VTAB') return false
    throw error
  }
}
