// Records in a read model that its query has made writes that may not count exactly once. Earlier releases ignore the table.
import { AsyncResource } from 'node:async_hooks'
import type { Database } from 'better-sqlite3'
import { nativeMicrotask } from '../../../time/native-timers.ts'
import { hasTable } from './building-mark.ts'

export const unsafeWriteTexts = {
  late: {
    what: 'wrote after handle or onMessage had returned, so rows may be missing or repeated',
    todo: 'write without timers and async functions, then rebuild the query',
  },
  attached: {
    what: 'writes to an attached database, where every rebuild counts the events again',
    todo: 'unless those writes are idempotent, create their tables in the read model instead, then rebuild the query',
  },
}

export type UnsafeWrite = keyof typeof unsafeWriteTexts

export class UnsafeWrites {
  readonly #db: Database
  readonly #kinds: Set<UnsafeWrite>
  #listener: ((kind: UnsafeWrite) => void) | undefined

  constructor(db: Database) {
    this.#db = db
    const read = () => db.prepare<[], UnsafeWrite>('select kind from glyn_unsafe').pluck().all()
    this.#kinds = new Set(hasTable(db, 'glyn_unsafe') ? read() : [])
  }

  /** Reports each kind once, beginning with the recorded ones. The listener does not inherit the async context of `handle`. */
  follow(listener: (kind: UnsafeWrite) => void): void {
    this.#listener = AsyncResource.bind(listener)
    for (const kind of this.#kinds) listener(kind)
  }

  has(kind: UnsafeWrite): boolean {
    return this.#kinds.has(kind)
  }

  add(kind: UnsafeWrite): void {
    if (this.#kinds.has(kind)) return
    this.#kinds.add(kind)
    this.#listener?.(kind)
    // The caller's savepoint may still be rolled back.
    nativeMicrotask(() => {
      try {
        this.#db.exec(
          `create table if not exists glyn_unsafe (kind); insert into glyn_unsafe values ('${kind}')`,
        )
      } catch {
        // The database is closed or full. After it is reopened, the next such write is recorded.
      }
    })
  }
}

const name = String.raw`("[^"]+"|\x60[^\x60]+\x60|\[[^\]]+\]|'[^']+'|[^\s.(;]+)`
const target = new RegExp(
  String.raw`\b(?:into|update(?:\s+or\s+\w+)?|delete\s+from)\b\s*(?:${name}\s*\.\s*)?${name}`,
  'gi',
)
const unquoted = (text = ''): string => text.replace(/^["'`[](.*).$/, '$1')

/** Whether the SQL or a temporary trigger writes to a table of an attached file. Other triggers cannot reach one. */
export function writesAttached(db: Database, sql: string): boolean {
  const triggers = db.prepare<[], { sql: string }>(
    `select sql from temp.sqlite_schema where type = 'trigger'`,
  )
  const text = [sql, ...triggers.all().map(trigger => trigger.sql)].join(';')
  // Like SQLite, this looks for an unqualified name in the read model first.
  const find = db.prepare<[string, string], { isAttached: number }>(`
    select seq > 1 and file != '' as isAttached from pragma_table_list(?) join pragma_database_list d on d.name = schema
    where lower(?) in ('', lower(schema)) order by seq`)
  return [...text.matchAll(target)].some(
    ([, schema, table]) => find.get(unquoted(table), unquoted(schema))?.isAttached,
  )
}
