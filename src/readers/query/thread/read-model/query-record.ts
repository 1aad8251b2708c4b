// Further columns of the single row of `glyn_query`. Release 0.12.0 ignores them, whereas its verification would take a
// new table for stale rows of the query.
import type { Database } from 'better-sqlite3'

/** Each is null until this release has written it. */
export interface QueryRecord {
  /** The packages of the code that has opened the read model last. See `packageVersions`. */
  readonly packages: string | null
  /** Identifies the code that has created the read model. */
  readonly creator: string | null
  /** The wall-clock time at which its build began. */
  readonly createdMs: string | null
  /** A JSON list of the reasons for which a rebuild is due. */
  readonly due: string | null
  /** Set while no earlier release has handled an event, so that `glyn_keys` is complete. */
  readonly hasAllKeys: string | null
  /** Set once the query has received an event that was encrypted without `rest`. */
  readonly hasOlderEvents: string | null
  /** The hash of the schema that the query's `init` has created in an empty database. */
  readonly schema: string | null
  /** See `missedDeletions` of `RebuildFacts`. */
  readonly missedDeletions: string | null
}

const empty: QueryRecord = {
  packages: null,
  creator: null,
  createdMs: null,
  due: null,
  hasAllKeys: null,
  hasOlderEvents: null,
  schema: null,
  missedDeletions: null,
}

export function addRecordColumns(db: Database): void {
  const present = db.prepare(`select name from pragma_table_info('glyn_query')`).pluck().all()
  for (const column of Object.keys(empty))
    if (!present.includes(column)) db.exec(`alter table glyn_query add column ${column} text`)
}

export const readRecord = (db: Database): QueryRecord => ({
  ...empty,
  ...db.prepare<[], Partial<QueryRecord>>('select * from glyn_query').get(),
})

export function writeRecord(db: Database, column: keyof QueryRecord, value: string | null): void {
  db.prepare(`update glyn_query set ${column} = ?`).run(value)
}
