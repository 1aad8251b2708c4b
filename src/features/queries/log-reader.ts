// Gives a query's worker thread read-only access to the events on this node's disk.
import { dirname } from 'node:path'
import { isForReaders } from '../../core/aggregate/system-types.ts'
import type { LogFileReader } from '../../readers/query/query.ts'
import { openRow } from '../../store/event-cipher.ts'
import { hasKeyFiles } from '../../store/sqlite/keys/key-files.ts'
import { openSqliteKeyReader, type SqliteKeyReader } from '../../store/sqlite/keys/sqlite-key-reader.ts'
import { openSqliteLogReader } from '../../store/sqlite/reader/sqlite-log-reader.ts'
import { uninterrupted } from '../../threads/guarded-worker.ts'

/**
 * One guard for a page is faster than one for each row. Even this many of the largest events fit in the headroom of a
 * thread's heap (`memory-limit.ts`), so its termination can wait for them.
 */
const uninterruptedEventsMax = 200

export function openLogReader(path: string): LogFileReader {
  const reader = openSqliteLogReader(path)
  const directory = dirname(path)
  let keys: SqliteKeyReader | undefined
  /** Opens the key files lazily, because they are created with the first key. */
  const lookUp = {
    find(id: string) {
      if (keys === undefined && hasKeyFiles(directory)) keys = openSqliteKeyReader(directory)
      return keys?.find(id)
    },
  }
  return {
    readPartition(partition, range) {
      let { afterIndex } = range
      for (;;) {
        const read = () => reader.readPartition(partition, { ...range, afterIndex })
        const page = range.limit <= uninterruptedEventsMax ? uninterrupted(read) : read()
        const { throughIndex } = page
        const events = page.events.filter(isForReaders).map(row => openRow(lookUp, row))
        // Skip pages that contain only internal events.
        if (events.length > 0 || throughIndex >= range.throughIndex || throughIndex <= afterIndex)
          return { events, throughIndex }
        afterIndex = throughIndex
      }
    },
    close() {
      reader.close()
      keys?.close()
    },
  }
}
