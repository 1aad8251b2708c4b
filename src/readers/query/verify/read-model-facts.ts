// What a verification needs to know about a read model besides its rows, and the result that it stores there. Earlier
// releases ignore the table `glyn_verified`, and a rebuild starts without it.
import type { Database } from 'better-sqlite3'
import { type UnsafeWrite, UnsafeWrites } from '../thread/guards/unsafe-writes.ts'
import { hasTable } from '../thread/read-model/building-mark.ts'
import { type InputCounts, readInputs } from '../thread/read-model/handled-inputs.ts'
import { LateEntries } from '../thread/read-model/late-entries.ts'
import { createParkedEntries } from '../thread/read-model/parked-entries.ts'
import type { QueryVerification } from './verification.ts'

export interface ReadModelFacts {
  readonly checkpoints: ReadonlyMap<number, number>
  /** The number of parked and held entries. */
  readonly parked: number
  readonly lateEntries: number
  readonly unsafeWrites: readonly UnsafeWrite[]
  readonly inputs: InputCounts
}

export function readFacts(db: Database): ReadModelFacts {
  const { failed, held } = createParkedEntries(db).counts()
  const unsafeWrites = new UnsafeWrites(db)
  return {
    checkpoints: new Map(
      db.prepare<[], [number, number]>('select partition, position from glyn_checkpoint').raw().all(),
    ),
    parked: failed + held,
    lateEntries: new LateEntries(db).count(),
    unsafeWrites: unsafeWrites.has('late') ? ['late'] : [],
    inputs: readInputs(db),
  }
}

export function readVerification(db: Database): QueryVerification | undefined {
  if (!hasTable(db, 'glyn_verified')) return undefined
  const json = db.prepare<[], string>('select verification from glyn_verified').pluck().get()
  return json === undefined ? undefined : (JSON.parse(json) as QueryVerification)
}

/** The verification must have no samples, because no erasure would reach them. It runs in the caller's transaction. */
export function writeVerification(db: Database, verification: QueryVerification): void {
  db.exec(
    'create table if not exists glyn_verified (id integer primary key, verification text not null) strict',
  )
  db.prepare('replace into glyn_verified values (1, ?)').run(JSON.stringify(verification))
}
