// Checks that the `init` of a query is idempotent. It runs on every load, and from the second time on it finds its own
// tables and data. An `init` that works only on an empty database is detected before it creates a read model, rather
// than at the next start of the node.

import { hash } from 'node:crypto'
import Sqlite, { type Database } from 'better-sqlite3'
import { locatedMessage } from '../../../../core/failures/located-message.ts'
import { stackOf } from '../../../../core/failures/thrown-value.ts'
import { shareConnection } from '../guards/share-connection.ts'
import { sqlTokens } from '../guards/split-script.ts'

/** An `init` that writes more rows than this is not run a second time. */
const rowsMax = 10_000

type Init = (db: Database) => void

/** Runs `init` once on a scratch database, with the guards of a read model. `own` is the node's handle of it. */
function afterInit<Result>(init: Init, action: (db: Database, own: Database) => Result): Result {
  // An empty path opens a temporary file, which does not count against this thread's memory.
  const db = new Sqlite('')
  try {
    const { own } = shareConnection(db)
    init(db)
    return action(db, own)
  } finally {
    db.close()
  }
}

/** White space, comments and case do not count, except inside quotes. */
function hashSchema(own: Database): string {
  const statements = own.prepare<[], string>(
    'select sql from main.sqlite_schema where sql not null order by name',
  )
  return hash('sha256', JSON.stringify(statements.pluck().all().map(sqlTokens)))
}

/** Returns the hash of the schema that `init` creates in an empty database. Rethrows its errors. */
export const schemaOf = (init: Init): string => afterInit(init, (_, own) => hashSchema(own))

/** Like {@link schemaOf}, and throws an Error with advice if `init` is not idempotent. */
export const checkInit = (init: Init): string =>
  afterInit(init, (db, own) => {
    const schema = hashSchema(own)
    if (Number(own.prepare('select total_changes()').pluck().get()) > rowsMax) return schema
    try {
      init(db)
    } catch (cause) {
      const why = locatedMessage(cause)
      const error = new Error(
        `init fails when it runs a second time, and it runs each time the query is loaded: ${why}. Use \`create table if not exists\` and \`insert or ignore\``,
        { cause },
      )
      // Only the frames of the cause lead to the statement.
      throw Object.assign(error, { stack: stackOf(cause) })
    }
    const lost = findDropped(own, () => init(db))
    if (lost !== undefined)
      throw new Error(
        `init recreates its table ${lost} each time the query is loaded, which loses its rows. Use \`create table if not exists\`, and do not drop the table`,
      )
    return schema
  })

const mark = 'glyn_mark'

/**
 * Adds a marker column to every table and runs `init` again. A table that loses the marker was dropped and recreated.
 */
function findDropped(db: Database, init: () => void): string | undefined {
  const tables = db
    .prepare<[], string>(
      `select name from pragma_table_list where schema = 'main' and type = 'table' and name not like 'sqlite_%'`,
    )
    .pluck()
    .all()
  for (const table of tables) db.exec(`alter table "${table.replaceAll('"', '""')}" add column ${mark} text`)
  try {
    init()
  } catch {
    // The marker can break an insert without a column list. Tables are created before that, so the check still works.
  }
  const hasMark = db.prepare(`select 1 from pragma_table_info(?) where name = '${mark}'`)
  const isThere = db.prepare(`select 1 from pragma_table_info(?)`)
  return tables.find(table => hasMark.get(table) === undefined && isThere.get(table) !== undefined)
}
