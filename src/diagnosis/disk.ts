// How much room the disk of a data directory has, and how long that lasts. The history knows when it was written: so the rate
// of the last week is known from the start of a node on, and a database that was copied or restored in one go is not mistaken for it.

import { type Dirent, readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import type { DiskStatus } from '../api/node-api.ts'
import type { Clock } from '../core/clock.ts'
import { HistoryElsewhere } from '../core/history-elsewhere.ts'
import { reserveName } from '../platform/disk-reserve.ts'
import { diskOf } from '../platform/disk-space.ts'
import type { LocalStore } from '../store/store.ts'

type Disk = Omit<DiskStatus, 'daysLeft'>

/** Less free than this share and these bytes: nearly full. */
const freeShareMin = 0.05
const freeBytesMin = 1024 ** 3
/** Enough time for a larger disk. */
const daysLeftMin = 30

const dayMs = 24 * 60 * 60 * 1000
const weekMs = 7 * dayMs
const youngMs = dayMs / 24
/** The rate is measured again after this long. */
const measuredMs = 10 * 60 * 1000

export const isNearlyFull = (disk: Omit<Disk, 'path'>): boolean =>
  disk.freeBytes < freeShareMin * disk.totalBytes && disk.freeBytes < freeBytesMin

export const isFullSoon = ({ daysLeft }: Pick<DiskStatus, 'daysLeft'>): boolean =>
  daysLeft !== null && daysLeft < daysLeftMin

/** Events that stay as they are where others are compressed, as the manual advises. */
const newestEvents = 1_000_000
/** Measured with small events, invoices and orders: what is compressed takes a quarter at most. */
const savedShare = 3 / 4

/** What a database with so many events would have free for new ones, if old ones were compressed. */
export const savedBytes = ({ bytes, events }: { readonly bytes: number; readonly events: number }): number =>
  events <= newestEvents ? 0 : Math.round(((bytes * (events - newestEvents)) / events) * savedShare)

/** `heads`: the commit index of each partition whose history rests here. */
export function createDiskWatch(init: {
  readonly path: string | null
  readonly clock: Clock
  readonly store: Pick<LocalStore, 'readPartition' | 'statistics'>
  readonly heads: () => ReadonlyMap<number, number>
}): () => DiskStatus | null {
  const { path, clock } = init
  let bytesPerDay = 0
  /** In the database: what is written next goes there. */
  let deletedBytes = 0
  let measuredAtMs = Number.NEGATIVE_INFINITY

  function measure(directory: string): void {
    measuredAtMs = clock.now()
    try {
      const share = sharePerDay({ ...init, heads: init.heads(), nowMs: clock.wallTime() })
      deletedBytes = init.store.statistics().freeBytes
      // What was deleted may still be in the write-ahead log, and not in the file.
      bytesPerDay = share * Math.max(0, databaseBytes(directory) - deletedBytes)
    } catch {
      // A folder that went in between, or a store that fails, of which `status` tells more: the last rate stays.
    }
  }

  return () => {
    const disk = diskOf(path)
    if (disk === null) return null
    if (clock.now() - measuredAtMs > measuredMs) measure(disk.path)
    const room = disk.freeBytes + deletedBytes
    return { ...disk, daysLeft: bytesPerDay === 0 ? null : Math.floor(room / bytesPerDay) }
  }
}

/** Which part of the history a day adds, on the average of the last week, or since it began; of the first day all of it, in its first hour none. */
export function sharePerDay(init: {
  readonly store: Pick<LocalStore, 'readPartition'>
  readonly heads: ReadonlyMap<number, number>
  /** Wall time. */
  readonly nowMs: number
}): number {
  const { store, heads, nowMs } = init
  const sinceMs = nowMs - weekMs
  let all = 0
  let recent = 0
  let firstMs = nowMs
  for (const [partition, head] of heads) {
    const timeAfter = (afterIndex: number): number => {
      try {
        const { events } = store.readPartition(partition, { afterIndex, throughIndex: head, limit: 1 })
        return events[0]?.timeMs ?? Number.POSITIVE_INFINITY
      } catch (error) {
        // What rests in the archive only is old.
        if (error instanceof HistoryElsewhere) return 0
        throw error
      }
    }
    let older = 0
    for (let newer = head; older < newer; ) {
      const middle = (older + newer) >> 1
      if (timeAfter(middle) < sinceMs) older = middle + 1
      else newer = middle
    }
    all += head
    const time = timeAfter(older)
    if (time === Number.POSITIVE_INFINITY) continue
    recent += head - older
    firstMs = Math.min(firstMs, time)
  }
  // What is there after a moment is no history yet: empty tables, mostly.
  if (recent === 0 || nowMs - firstMs < youngMs) return 0
  return recent / all / Math.max(1, (nowMs - firstMs) / dayMs)
}

/** The size of the history and of the read models, which grow with it. */
function databaseBytes(folder: string): number {
  let bytes = 0
  for (const entry of readableEntries(folder)) {
    const path = join(folder, entry.name)
    if (entry.isDirectory() && entry.name !== 'lost+found') bytes += databaseBytes(path)
    // A write-ahead log does not grow with the history.
    if (!entry.isFile() || /-(wal|shm)$/.test(entry.name) || entry.name === reserveName) continue
    // The file may be gone by now, for example if its read model was replaced.
    bytes += statSync(path, { throwIfNoEntry: false })?.size ?? 0
  }
  return bytes
}

/** The root of a volume can have folders that only the system may read. They hold no data of the node. */
function readableEntries(folder: string): readonly Dirent[] {
  try {
    return readdirSync(folder, { withFileTypes: true })
  } catch (error) {
    if (['EACCES', 'EPERM', 'ENOENT'].includes((error as NodeJS.ErrnoException).code ?? '')) return []
    throw error
  }
}
