// Compares the rows of two read models, in bounded memory. `queries verify` and `check` share it.
//
// Both tables are read side by side, and equal neighbours cancel out. Only the other rows are encoded and counted, so the
// order of the rows changes the cost, but never the result.
import Sqlite, { type Database } from 'better-sqlite3'
import { quoted, virtualTables } from '../thread/scrub/virtual-tables.ts'
import {
  fullTextIndexes,
  hidesDocuments,
  mayDifferInTerms,
  readTerms,
  termColumns,
} from './full-text-index.ts'
import { type Row, UnmatchedRows } from './unmatched-rows.ts'
import type { TableDifference } from './verification.ts'

/** The tables that the node keeps in a read model. A query may give its own tables the same prefix. */
export const ownTables: ReadonlySet<string> = new Set([
  'glyn_building',
  'glyn_checkpoint',
  'glyn_code',
  'glyn_included',
  'glyn_inputs',
  'glyn_keys',
  // Read models of releases up to 0.12.0 have this table.
  'glyn_last_entry',
  'glyn_late_entries',
  'glyn_linked',
  'glyn_message',
  'glyn_parked',
  'glyn_query',
  'glyn_scrub',
  'glyn_selection',
  'glyn_unsafe',
  'glyn_upcasters',
  'glyn_verified',
])

const rowsPerStep = 256

export interface Comparison {
  readonly live: Database
  readonly replay: Database
  /** An empty database for the rows that differ. */
  readonly scratch: Database
  /** Whether a column differs if it has another position, which matters if new code continues with an old table. */
  readonly comparesPositions?: boolean
  /** A column is left out if the replay has one of these strings in it. */
  readonly standIns?: ReadonlySet<unknown> | undefined
}

export interface ComparedTables {
  /** The tables that differ. */
  readonly tables: readonly TableDifference[]
  /** The tables that may differ unnoticed, because SQLite cannot read all of them. */
  readonly unreadable: readonly string[]
}

interface Column {
  readonly name: string
  readonly type: string
  readonly isKey: number
}

/** Lists the query's tables. The shadow tables of a virtual table and `dbstat` show how rows are stored, so they are left out. */
export function listTables(db: Database): readonly string[] {
  const ofPages = virtualTables(db).flatMap(({ name, kind }) => (kind === 'dbstat' ? name : []))
  // SQLite takes the external content of an index for a shadow table if it has the name of one.
  const contents = fullTextIndexes(db).flatMap(({ content }) => content ?? [])
  return db
    .prepare<[string], string>(
      `select name from pragma_table_list where schema = 'main' and name not glob 'sqlite_*' and (type in ('table', 'virtual')
         or type = 'shadow' and name collate nocase in (select value from json_each(?))) order by name`,
    )
    .pluck()
    .all(JSON.stringify(contents))
    .filter(name => !ownTables.has(name) && !ofPages.includes(name))
}

/** A table that is absent counts as empty. After each short step, it yields the number of finished tables. */
export function* compareTables(
  comparison: Comparison,
  names: readonly string[],
): Generator<number, ComparedTables> {
  const tables: TableDifference[] = []
  const unreadable: string[] = []
  const sides = [comparison.live, comparison.replay].map(db => ({ db, indexes: fullTextIndexes(db) }))

  function* compareTable(table: string): Generator<void> {
    const indexes = sides.map(side => side.indexes.find(({ name }) => name === table))
    const hasRows = indexes.map(index => index?.hasRows !== false)
    let found = yield* compareContent(comparison, table, hasRows)
    if (!isDifferent(found) && mayDifferInTerms(indexes)) {
      const terms = sides.map(({ db }, side) => indexes[side] && readTerms(db, indexes[side]))
      const unmatched = new UnmatchedRows(comparison.scratch, { columns: termColumns, keys: [] })
      found = { table, ...(yield* compareRows(terms, unmatched)) }
    }
    if (isDifferent(found) && comparison.standIns !== undefined) {
      const ignored = yield* findColumnsWith(comparison.standIns, comparison.replay, table)
      if (ignored.size > 0) found = yield* compareContent(comparison, table, hasRows, ignored)
    }
    if (isDifferent(found)) tables.push(found)
    else if (indexes.some(index => index && hidesDocuments(index))) unreadable.push(table)
  }

  for (const [done, table] of names.entries())
    try {
      for (const _ of compareTable(table)) yield done
    } catch (error) {
      // A missing module, function or content table has this code. Damage and a full disk have others.
      if (!(error instanceof Sqlite.SqliteError && error.code === 'SQLITE_ERROR')) throw error
      unreadable.push(table)
    }
  return { tables, unreadable }
}

export const describeUnreadable = (table: string): string =>
  `the table ${table} was not compared, because SQLite cannot read all of it`

const isDifferent = ({ missing, extra, changed, columns }: TableDifference): boolean =>
  missing + extra + changed + columns.length > 0

/**
 * Whether a difference goes beyond those between two builds with the same code. If one column holds the current time, a
 * missing row or another column still counts.
 */
export function exceedsNoise(difference: TableDifference, allNoise: readonly TableDifference[]): boolean {
  const noise = allNoise.find(({ table }) => table === difference.table)
  if (noise === undefined) return true
  if (noise.liveRows !== noise.replayRows || noise.columns.length === 0) return false
  const { liveRows, replayRows, columns } = difference
  return liveRows !== replayRows || columns.some(name => !noise.columns.includes(name))
}

function* findColumnsWith(
  values: ReadonlySet<unknown>,
  db: Database,
  table: string,
): Generator<void, ReadonlySet<string>> {
  const found = new Set<string>()
  let step = 0
  for (const row of db.prepare<[], object>(`select * from main.${quoted(table)}`).iterate()) {
    for (const [name, value] of Object.entries(row)) if (values.has(value)) found.add(name)
    step += 1
    if (step % rowsPerStep === 0) yield
  }
  return found
}

function* compareContent(
  comparison: Comparison,
  table: string,
  hasRows: readonly boolean[],
  ignored: ReadonlySet<string> = new Set(),
): Generator<void, TableDifference> {
  const databases = [comparison.live, comparison.replay]
  const sides = databases.map(db => columnsOf(db, table))
  const [liveColumns = [], replayColumns = []] = sides
  const present = sides.filter(columns => columns.length > 0)
  const counterparts = (name: string): readonly (Column | undefined)[] =>
    present.map(columns => columns.find(column => column.name === name))
  const names = [...new Set([...replayColumns, ...liveColumns].map(({ name }) => name))]
  const shared = names.filter(name => !ignored.has(name) && !counterparts(name).includes(undefined))
  const isReshaped = (name: string): boolean =>
    new Set(counterparts(name).map(column => column?.type)).size > 1 ||
    (comparison.comparesPositions === true &&
      new Set(present.map(columns => columns.findIndex(column => column.name === name))).size > 1)
  const keys = shared.filter(name => counterparts(name).every(column => column?.isKey))
  const unmatched = new UnmatchedRows(comparison.scratch, { columns: shared, keys })

  const select = `select ${shared.map(quoted).join(', ') || 'null'} from main.${quoted(table)}`
  function* rowsOf(db: Database, side: number): Generator<Row> {
    if (hasRows[side] && sides[side]?.length !== 0)
      yield* db.prepare<[], Row>(select).raw().safeIntegers().iterate()
  }
  const rows = yield* compareRows(databases.map(rowsOf), unmatched)
  return { table, ...rows, columns: names.filter(name => isReshaped(name) || rows.columns.includes(name)) }
}

function* compareRows(
  [live = [].values(), replay = [].values()]: readonly (Iterator<Row, unknown> | undefined)[],
  unmatched: UnmatchedRows,
): Generator<void, Omit<TableDifference, 'table'>> {
  let [liveRows, replayRows] = [0, 0]
  try {
    for (let step = 1; ; step += 1) {
      const [one, other] = [live.next(), replay.next()]
      if (one.done === true && other.done === true) break
      if (one.done !== true) liveRows += 1
      if (other.done !== true) replayRows += 1
      if (one.done === true || other.done === true || !isSameRow(one.value, other.value)) {
        if (one.done !== true) unmatched.add(one.value, 'live')
        if (other.done !== true) unmatched.add(other.value, 'replay')
      }
      if (step % rowsPerStep === 0) yield
    }
  } finally {
    // A connection cannot be closed while it has an open iterator.
    live.return?.()
    replay.return?.()
  }
  return { liveRows, replayRows, ...(yield* unmatched.summarize()) }
}

/** Returns the columns of `select *`, or none if the table is absent. */
const columnsOf = (db: Database, table: string): readonly Column[] =>
  db
    .prepare<[string], Column>(
      `select name, lower(type) as type, pk > 0 as isKey from pragma_table_xinfo(?, 'main') where hidden != 1`,
    )
    .safeIntegers(false)
    .all(table)

function isSameRow(one: Row, other: Row): boolean {
  for (let index = 0; index < one.length; index += 1) {
    const [value, otherValue] = [one[index], other[index]]
    if (value === otherValue) continue
    if (!Buffer.isBuffer(value) || !Buffer.isBuffer(otherValue) || !value.equals(otherValue)) return false
  }
  return true
}
