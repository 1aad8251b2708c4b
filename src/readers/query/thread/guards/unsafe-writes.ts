// Records in a read model that its query has made writes that may not count exactly once. Earlier releases ignore the table.
import { AsyncResource } from 'node:async_hooks'
import type { Database } from 'better-sqlite3'
import { nativeMicrotask } from '../../../../time/native-timers.ts'
import { hasTable } from '../read-model/building-mark.ts'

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

  /** The next such write is recorded and reported again. */
  forget(): void {
    this.#db.exec('drop table if exists glyn_unsafe')
    this.#kinds.clear()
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
