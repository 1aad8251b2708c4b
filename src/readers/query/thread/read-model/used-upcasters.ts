// Records in a read model which upcasters its events have passed through, so that `status` can note a change that has not
// rebuilt it. Earlier releases ignore the table.
import type { Database } from 'better-sqlite3'
import { differingTypes, type UpcasterHashes } from '../../own-upcasters.ts'
import { hasTable } from './building-mark.ts'

/** Replaces the hash once two versions of the upcasters were in use. A rollback does not undo the rows written meanwhile. */
const mixed = 'mixed'

/**
 * Returns the aggregate types whose events may have passed through other upcasters than these. A read model of an earlier
 * release has no record, and is assumed to match.
 */
export function recordUpcasters(db: Database, current: UpcasterHashes): readonly string[] {
  const hasRecord = hasTable(db, 'glyn_upcasters')
  const read = (): [string, string][] =>
    db.prepare<[], [string, string]>('select aggregate_type, hash from glyn_upcasters').raw().all()
  const recorded = hasRecord ? new Map(read()) : current
  const changed = differingTypes(recorded, current)
  if (hasRecord && changed.every(type => recorded.get(type) === mixed)) return changed
  db.transaction(() => {
    db.exec(
      'create table if not exists glyn_upcasters (aggregate_type text primary key, hash text not null) strict',
    )
    const write = db.prepare('insert or replace into glyn_upcasters values (?, ?)')
    for (const [type, hash] of recorded) write.run(type, hash)
    for (const type of changed) write.run(type, mixed)
  })()
  return changed
}

/** Call this when the rows are known to match the current upcasters. */
export function forgetUpcasters(db: Database): void {
  db.exec('drop table if exists glyn_upcasters')
}
