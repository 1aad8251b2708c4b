// The mark of a read model that is still being built. A read model without it is complete, which keeps those of earlier
// releases valid.
import type { Database } from 'better-sqlite3'

export interface BuildingMark {
  /** The number of parked entries in the read model that this one replaces, or null if it replaces none. */
  readonly parkedAllowed: number | null
}

/** Call this in the transaction that creates the read model. */
export function writeMark(db: Database, { parkedAllowed }: BuildingMark): void {
  db.exec('create table if not exists glyn_building (parked_allowed integer) strict')
  db.prepare('insert into glyn_building values (?)').run(parkedAllowed)
}

/** Returns null if the read model is complete. */
export function readMark(db: Database): BuildingMark | null {
  if (!hasTable(db, 'glyn_building')) return null
  return (
    db.prepare<[], BuildingMark>('select parked_allowed as parkedAllowed from glyn_building').get() ?? null
  )
}

export function removeMark(db: Database): void {
  db.prepare('delete from glyn_building').run()
}

/** Returns the mark for a read model that replaces this one. An incomplete read model passes on its own mark. */
export function markOfReplacement(db: Database): BuildingMark {
  const countFailed = (): number =>
    Number(db.prepare(`select count(*) from glyn_parked where state = 'failed'`).pluck().get())
  return readMark(db) ?? { parkedAllowed: hasTable(db, 'glyn_parked') ? countFailed() : 0 }
}

export const hasTable = (db: Database, name: string): boolean =>
  db.prepare('select 1 from sqlite_master where name = ?').get(name) !== undefined
