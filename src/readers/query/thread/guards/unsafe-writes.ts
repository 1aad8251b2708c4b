// Records in a read model that its query has written after its call had returned. Earlier releases ignore the table.
import { AsyncResource } from 'node:async_hooks'
import type { Database } from 'better-sqlite3'
import { nativeMicrotask } from '../../../../time/native-timers.ts'
import { hasTable } from '../read-model/building-mark.ts'

export const unsafeWriteTexts = {
  late: {
    what: 'wrote after handle or onMessage had returned, so rows may be missing',
    todo: 'write without timers and async functions, then rebuild the query',
  },
}

export type UnsafeWrite = keyof typeof unsafeWriteTexts

/** The events of a refused write are committed without its rows, so the read model can neither continue nor answer. */
export class LateWriteError extends Error {
  override message =
    "the query wrote after handle or onMessage had returned, so that write was refused, and rows are missing. Write without timers and async functions. That edit rebuilds the query; with rebuildOn: 'version', also raise version"
}

/** Release 0.12.0 let late writes run, and knows no further kind, so the row of a refused one differs only by this id. */
const refusedRowId = 0

export class UnsafeWrites {
  readonly #db: Database
  readonly #kinds: Set<UnsafeWrite>
  #listener: ((kind: UnsafeWrite) => void) | undefined
  #hasRefused: boolean

  constructor(db: Database) {
    this.#db = db
    // Releases up to 0.13.0 also recorded writes to attached files.
    const read = () =>
      db.prepare<[], UnsafeWrite>(`select kind from glyn_unsafe where kind = 'late'`).pluck().all()
    this.#kinds = new Set(hasTable(db, 'glyn_unsafe') ? read() : [])
    this.#hasRefused =
      this.has('late') &&
      db.prepare('select 1 from glyn_unsafe where rowid = ?').get(refusedRowId) !== undefined
  }

  /** Reports each kind once, beginning with the recorded ones. The listener does not inherit the async context of `handle`. */
  follow(listener: (kind: UnsafeWrite) => void): void {
    this.#listener = AsyncResource.bind(listener)
    for (const kind of this.#kinds) listener(kind)
  }

  /** The next such write is recorded and reported again. */
  forget(): void {
    this.#db.exec('drop table if exists glyn_unsafe')
    this.#kinds.clear()
    this.#hasRefused = false
  }

  /** Throws {@link LateWriteError} once a write was refused, until the read model is replaced or accepted. */
  checkWhole(): void {
    if (this.#hasRefused) throw new LateWriteError()
  }

  refuseLate(): void {
    if (this.#hasRefused) return
    this.#hasRefused = true
    if (!this.has('late')) this.#listener?.('late')
    this.#kinds.add('late')
    // The caller's savepoint may still be rolled back.
    nativeMicrotask(() => {
      try {
        this.#db.exec(
          `create table if not exists glyn_unsafe (kind); insert into glyn_unsafe (rowid, kind) values (${refusedRowId}, 'late')`,
        )
      } catch {
        // The database is closed or full. After it is reopened, the next such write is recorded.
      }
    })
  }

  has(kind: UnsafeWrite): boolean {
    return this.#kinds.has(kind)
  }
}
