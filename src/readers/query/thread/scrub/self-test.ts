// Shows that full-text.ts and r-trees.ts work on an SQLite that we have not tested. They know private formats, so after a
// change they could leave erased values behind, or overwrite live ones.
import { createRequire } from 'node:module'
import Sqlite, { type Database } from 'better-sqlite3'
import { messageOf } from '../../../../core/errors.ts'
import { testedSqlite, testedSqliteAdvice } from '../../../../plugin/tested-sqlite.ts'
import { purgeFullTextIndexes } from './full-text.ts'
import { purgeRTrees } from './r-trees.ts'
import type { TableFormat } from './virtual-tables.ts'

/** Each test needs an empty database, and throws with the reason if it fails. */
export const selfTests: Readonly<Record<TableFormat, (db: Database) => void>> = {
  FTS5: testFullText,
  'R-Tree': testRTree,
}
const failures = new Map<TableFormat, string | undefined>()

/** Returns why tables of this format must not be scrubbed, or undefined if they may. A thread tests each format once. */
export function distrustOf(format: TableFormat, db: Database): string | undefined {
  if (!failures.has(format)) failures.set(format, testUnlessKnown(format, db))
  return failures.get(format)
}

function testUnlessKnown(format: TableFormat, db: Database): string | undefined {
  const driver = driverVersion()
  // The addon can be compiled with any SQLite.
  const library = db.prepare('select sqlite_version()').pluck().get()
  if (driver === testedSqlite.driver && library === testedSqlite.library) return undefined
  const scratch = new Sqlite(':memory:')
  try {
    selfTests[format](scratch)
    return undefined
  } catch (error) {
    return `${format} tables are not scrubbed, because better-sqlite3 ${driver} with SQLite ${library} failed a self-test (${messageOf(error)}). ${testedSqliteAdvice}`
  } finally {
    scratch.close()
  }
}

function driverVersion(): string {
  try {
    return (createRequire(import.meta.url)('better-sqlite3/package.json') as { version: string }).version
  } catch {
    // Another version may not export its package.json.
    return 'of an unknown version'
  }
}

function expect(isMet: boolean, failure: string): void {
  if (!isMet) throw new Error(failure)
}

/** The tested version needs fewer than ten steps. */
const stepsMax = 100

function finish(purge: Generator<void, unknown>): void {
  for (let step = 1; purge.next().done !== true; step += 1) expect(step < stepsMax, 'a pass does not end')
}

/** Whether any value of these shadow tables contains the marker. */
const contains = (db: Database, tables: readonly string[], marker: string): boolean =>
  tables
    .flatMap(table => db.prepare(`select * from ${table}`).raw().all().flat())
    .some(value => Buffer.isBuffer(value) && value.includes(marker))

const isIntact = (db: Database): boolean => db.pragma('integrity_check', { simple: true }) === 'ok'

const numbers = 'with recursive n (i) as (select 1 union all select i + 1 from n where i < 200)'

function testFullText(db: Database): void {
  function erase(table: string, rows: string, rowsLeft: number): void {
    const hasWords = (): boolean => contains(db, [`${table}_data`, `${table}_idx`], 'erased')
    expect(hasWords(), 'the words of an index cannot be found')
    db.exec(`delete from ${table} where ${rows}`)
    finish(purgeFullTextIndexes(db))
    expect(!hasWords(), 'an index keeps deleted words')
    const found = db.prepare(`select count(*) from ${table} ('w*')`).pluck().get()
    expect(found === rowsLeft && isIntact(db), 'an index is damaged')
  }

  // An index that cannot be rebuilt depends on the merge alone. With `secure-delete`, a word remains as the key of a page.
  // A key ends one letter after the part that it shares with the word before, so "erased" follows "erase".
  const variants = { merged: `, content = '', contentless_delete = 1`, edited: '' }
  for (const [table, options] of Object.entries(variants)) {
    db.exec(`create virtual table ${table} using fts5 (text${options});
      insert into ${table} (${table}, rank) values ('pgsz', 64), ('deletemerge', 0), ('secure-delete', ${Number(table === 'edited')});
      ${numbers} insert into ${table} (rowid, text)
      select 1000 + i, 'w' || (1000 + (i - 1) / 2) || iif(i % 2, 'erase', 'erased') from n`)
    erase(table, 'rowid % 2 = 0', 100)
  }

  // Each merge adds a level. Without its large row, the index ends up below empty ones.
  db.exec(`create virtual table shrunk using fts5 (text);
    insert into shrunk values (replace(hex(zeroblob(9000)), '00', 'large ')); insert into shrunk values ('erased');
    insert into shrunk values ('w')`)
  finish(purgeFullTextIndexes(db))
  db.exec('delete from shrunk where rowid = 1')
  finish(purgeFullTextIndexes(db))
  erase('shrunk', 'rowid = 2', 1)
}

function testRTree(db: Database): void {
  // The first coordinate is stored as the bytes of "gone" or "kept".
  db.exec(`create virtual table boxes using rtree_i32 (id, a, b, c, d, +label);
    ${numbers} insert into boxes select i, iif(i % 2, 0x6b657074, 0x676f6e65), 0x7fffffff, i, i + 1, 'label' from n;
    delete from boxes where id % 2 = 0`)
  const rows = (): string => JSON.stringify(db.prepare('select * from boxes order by id').raw().all())
  const before = rows()
  expect(contains(db, ['boxes_node'], 'kept'), 'the cells of a tree cannot be found')
  finish(purgeRTrees(db))
  expect(rows() === before && isIntact(db), 'a tree is damaged')
  expect(!contains(db, ['boxes_node'], 'gone'), 'a tree keeps deleted cells')
}
