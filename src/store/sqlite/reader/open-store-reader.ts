// Reads a node's history from outside, whether or not the node is running. It is read-only and takes no directory lock.
import type { LocalStore } from '../../store.ts'
import { checkBlockIndexes } from '../blocks/block-check.ts'
import { guardedLog, guardOf, toStoreError } from '../sqlite-errors.ts'
import { openReadConnection } from './sqlite-connection.ts'
import { checkFormat } from './sqlite-log-reader.ts'
import { createSqliteReader } from './sqlite-reader.ts'

export type StoreReader = Pick<
  LocalStore,
  | 'recover'
  | 'log'
  | 'readAggregate'
  | 'readPartition'
  | 'latestSnapshot'
  | 'snapshots'
  | 'aggregates'
  | 'eventKinds'
  | 'settings'
> & {
  /** Runs SQLite's integrity check over the whole file, and returns one line per problem. */
  check(): readonly string[]
  /** See {@link checkBlockIndexes}. */
  checkBlocks(): ReturnType<typeof checkBlockIndexes>
  /** Counts the offloaded entries. */
  archivedEntries(): number
  close(): void
}

/** Throws STORE_FORMAT, STORE_CORRUPT, EVENT_STORE_ERROR, or STORE_READ_ONLY if the file is missing. */
export function openStoreReader(path: string): StoreReader {
  const guarded = guardOf(path)
  return guarded(() => {
    const database = openReadConnection(path)
    try {
      checkFormat(database, path)
      const reader = createSqliteReader(database, path)
      return {
        recover: () => guarded(() => reader.recover()),
        log: partition => guardedLog(reader.log(partition), guarded),
        readAggregate: (aggregate, range) => guarded(() => reader.readAggregate(aggregate, range)),
        readPartition: (partition, range) => guarded(() => reader.readPartition(partition, range)),
        latestSnapshot: aggregate => guarded(() => reader.latestSnapshot(aggregate)),
        snapshots: filter => guarded(() => reader.snapshots(filter)),
        aggregates: filter => guarded(() => reader.aggregates(filter)),
        eventKinds: () => guarded(() => reader.eventKinds()),
        settings: () => guarded(() => reader.settings()),
        check: () =>
          guarded(() =>
            database
              .prepare<[], string>('pragma integrity_check(20)')
              .pluck()
              .all()
              .flatMap(text => text.split('\n'))
              .filter(line => line !== 'ok' && !line.startsWith('*** in database')),
          ),
        *checkBlocks() {
          try {
            return yield* checkBlockIndexes(database)
          } catch (error) {
            throw toStoreError(error, path)
          }
        },
        archivedEntries: () =>
          guarded(() =>
            reader
              .recover()
              .reduce((sum, { partition }) => sum + (reader.archived.last(partition)?.lastIndex ?? 0), 0),
          ),
        close: () => void database.close(),
      }
    } catch (error) {
      database.close()
      throw error
    }
  })
}
