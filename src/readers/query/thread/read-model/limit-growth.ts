// Keeps a read model that is being built from taking the last space of the disk, which would end the node.
import { statSync } from 'node:fs'
import type { Database } from 'better-sqlite3'
import { diskOf, workingBytesOn } from '../../../../platform/disk-space.ts'

/** Call this before each transaction of a build. One that would grow too much then fails with SQLITE_FULL. */
export function limitGrowth(db: Database, ownPagesMax: number): void {
  const disk = diskOf(db.memory ? null : db.name)
  if (disk === null) return
  const pageBytes = Number(db.pragma('page_size', { simple: true }))
  const pages = Number(db.pragma('page_count', { simple: true }))
  const onlyInLogBytes = Math.max(0, pages * pageBytes - statSync(db.name).size)
  const spareBytes = Math.max(0, disk.freeBytes - workingBytesOn(disk) - onlyInLogBytes)
  // A new page needs space in the write-ahead log and in the database.
  db.pragma(`max_page_count = ${Math.min(ownPagesMax, pages + Math.floor(spareBytes / 2 / pageBytes))}`)
}
