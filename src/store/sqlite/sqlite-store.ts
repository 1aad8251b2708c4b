// A node's SQLite store. A separate thread writes with group commit, and reads run on the calling thread.
import { dirname, resolve } from 'node:path'
import { GlynError, hasCode } from '../../core/errors.ts'
import { HistoryOffloaded } from '../../core/history/history-offloaded.ts'
import { type Log, silentLog } from '../../core/log.ts'
import { readThreadTimes } from '../../machine/thread-times.ts'
import { realTimers } from '../../time/waiting.ts'
import type { ArchivableBlocks } from '../archivable.ts'
import { archiveSetting } from '../check-write.ts'
import { type DirectoryLock, lockDirectory } from '../directory-lock.ts'
import type { LocalStore } from '../store.ts'
import type { PackingOptions } from './blocks/packer.ts'
import { createPrefetcher } from './reader/prefetcher.ts'
import { openReadConnection, prepareSharedTransaction } from './reader/sqlite-connection.ts'
import { createSqliteReader } from './reader/sqlite-reader.ts'
import { guardedLog, toStoreError } from './sqlite-errors.ts'
import { startWriterClient } from './writer/writer-client.ts'

export interface SqliteStoreOptions {
  /** The database file. It is created with its directory if missing. */
  readonly path: string
  readonly log?: Log
  /**
   * The lock on the directory of `path`, if the caller holds it and releases it after `close`. If omitted, the store
   * takes and releases `<directory>/lock` itself.
   */
  readonly lock?: DirectoryLock
  /**
   * Enables compression of old entries into blocks. If omitted, entries stay in rows, but existing blocks are still
   * read.
   */
  readonly packing?: PackingOptions | undefined
  /** True if a database holds the log. Only batches with settings are then synced to disk. */
  readonly isCache?: boolean | undefined
}

/** The limit on reported damage. `doctor --deep` finds the rest. */
const damageMax = 5

/**
 * Opens or creates the database. Throws ALREADY_RUNNING, STORE_FORMAT, STORE_READ_ONLY, STORE_FULL, STORE_CORRUPT or
 * EVENT_STORE_ERROR.
 */
export async function openSqliteStore(options: SqliteStoreOptions): Promise<LocalStore> {
  const path = resolve(options.path)
  const log = options.log ?? silentLog
  const lock = options.lock ?? lockDirectory(dirname(path))
  const releaseLock = (): void => {
    if (options.lock === undefined) lock.release()
  }
  try {
    const writer = await startWriterClient({ path, log, packing: options.packing, isCache: options.isCache })
    try {
      return createStore({ path, log, writer, releaseLock, packing: options.packing })
    } catch (error) {
      await writer.close()
      throw error
    }
  } catch (error) {
    releaseLock()
    throw toStoreError(error, path)
  }
}

function createStore(components: {
  readonly path: string
  readonly log: Log
  readonly writer: Awaited<ReturnType<typeof startWriterClient>>
  readonly releaseLock: () => void
  readonly packing: PackingOptions | undefined
}): LocalStore {
  const { path, log, writer, releaseLock, packing } = components
  const compresses = packing !== undefined
  const database = openReadConnection(path)
  const prefetcher = createPrefetcher({ path, log, timers: realTimers, threadTimes: readThreadTimes })
  const reader = createSqliteReader(database, path, {
    packing,
    onRead: prefetcher.observe,
    onScattered: writer.scattered,
    onDamage: writer.repair,
    onUnreadableSnapshot: aggregate =>
      log.warn(
        { store: path, aggregate },
        'a snapshot is damaged, so its aggregate is loaded from the events',
      ),
  })
  let closing: Promise<void> | null = null
  /** The damage that reads have found. Entries are never cleared. */
  const damage = new Set<string>()

  function noteDamage({ message }: Error): void {
    if (damage.has(message) || damage.size >= damageMax) return
    damage.add(message)
    log.error({ store: path }, message)
  }

  const closedError = (): GlynError => new GlynError('SHUTTING_DOWN', `store ${path}: it is closed`)

  function read<Result>(action: () => Result): Result {
    if (!database.open) throw closedError()
    try {
      return action()
    } catch (error) {
      const failure = toStoreError(error, path)
      if (hasCode(failure, 'STORE_CORRUPT')) noteDamage(failure)
      throw failure
    }
  }

  const shareTransaction = prepareSharedTransaction(database)
  /** For the reads of a command, because commands start in groups. */
  const readShared = <Result>(action: () => Result): Result =>
    read(() => {
      shareTransaction()
      return action()
    })

  let fetching: Parameters<ArchivableBlocks['fetchWith']>[0] | undefined
  const archivable: ArchivableBlocks = {
    ends: (partition, range) => read(() => reader.archived.ends(partition, range)),
    entriesLeft: entries => read(() => reader.entriesLeft(entries)),
    hadCommand: (block, removed) => read(() => reader.archived.hadCommand(block, removed)),
    offload: leaving => writer.archived({ leaving }),
    async keep(fetched) {
      await writer.archived({ fetched })
    },
    fetchWith(fetch) {
      fetching = fetch
    },
    lastArchived: partition => read(() => reader.archived.last(partition)),
  }

  async function close(): Promise<void> {
    try {
      database.close()
      // The writer must close last, because only it can remove the WAL.
      await prefetcher.close()
      await writer.close()
    } finally {
      releaseLock()
    }
  }

  return {
    storageId: writer.storageId,
    location: path,
    compresses,
    write: batch => (closing === null ? writer.write(batch) : Promise.reject(closedError())),
    setWriteMode: writer.setWriteMode,
    committed: writer.committed,
    recover: () => read(() => reader.recover()),
    log: partition => guardedLog(reader.log(partition), read),
    readBlocks: (partition, range) => read(() => reader.readBlocks(partition, range)),
    ...(compresses ? { takeBlocks: writer.takeBlocks } : {}),
    takeEntries: writer.takeEntries,
    removeEvents: writer.removeEvents,
    archivable,
    prefetch: prefetcher.prefetch,
    async fetch(blocks) {
      const { message } = new HistoryOffloaded(blocks, read(() => reader.settings()).get(archiveSetting))
      if (fetching === undefined)
        throw new GlynError('UNAVAILABLE', `${message}: start this node with --archive again`, {
          fault: 'archive',
        })
      await fetching(blocks)
    },
    readAggregate: (aggregate, range) => readShared(() => reader.readAggregate(aggregate, range)),
    readCommand: (aggregate, command) => readShared(() => reader.readCommand(aggregate, command)),
    indexesOfCommand: (...command) => read(() => reader.indexesOfCommand(...command)),
    readPartition: (partition, range) => read(() => reader.readPartition(partition, range)),
    latestSnapshot: aggregate => readShared(() => reader.latestSnapshot(aggregate)),
    settings: () => read(() => reader.settings()),
    statistics: () => read(() => ({ ...reader.statistics(), commits: writer.commits() })),
    syncs: () => writer.syncs(),
    whenFailed: () => writer.failed,
    problems: () => [...writer.problems(), ...[...damage].map(text => ({ text, stopsWrites: false }))],
    aggregates: filter => read(() => reader.aggregates(filter)),
    eventKinds: eventType => read(() => reader.eventKinds(eventType)),
    highestStamp: () => read(() => reader.highestStamp()),
    countRemoved: type => read(() => reader.countRemoved(type)),
    snapshots: filter => read(() => reader.snapshots(filter)),
    close() {
      closing ??= close()
      return closing
    },
  }
}
