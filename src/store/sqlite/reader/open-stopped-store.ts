// Opens the database of a stopped node read-only.
import { existsSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { GlynError } from '../../../core/errors.ts'
import { storageIdSetting } from '../../check-write.ts'
import { type DirectoryLock, lockDirectory } from '../../directory-lock.ts'
import type { LocalStore } from '../../store.ts'
import { guardedLog, guardOf, toStoreError } from '../sqlite-errors.ts'
import { openReadConnection } from './sqlite-connection.ts'
import { checkFormat } from './sqlite-log-reader.ts'
import { createSqliteReader } from './sqlite-reader.ts'

export interface StoppedStore
  extends Pick<LocalStore, 'storageId' | 'location' | 'recover' | 'log' | 'readPartition' | 'settings'> {
  readonly aggregates: LocalStore['aggregates']
  readonly readAggregate: LocalStore['readAggregate']
  readonly latestSnapshot: LocalStore['latestSnapshot']
  close(): void
}

/**
 * Locks the directory, so that no node can start meanwhile, unless the caller holds the lock. Throws ENTITY_NOT_FOUND if there is no database, and
 * ALREADY_RUNNING, STORE_FORMAT, STORE_CORRUPT, STORE_READ_ONLY or EVENT_STORE_ERROR.
 */
export function openStoppedStore(inputPath: string, heldLock?: DirectoryLock): StoppedStore {
  const path = resolve(inputPath)
  if (!existsSync(path)) throw new GlynError('ENTITY_NOT_FOUND', `there is no database ${path}`)
  const reading = guardOf(path)
  const lock = heldLock === undefined ? lockDirectory(dirname(path)) : undefined
  try {
    const database = openReadConnection(path)
    try {
      checkFormat(database, path)
      const storageId = database
        .prepare<[string], string>('select value from settings where name = ?')
        .pluck()
        .get(storageIdSetting) as string | undefined
      const reader = createSqliteReader(database, path)
      return {
        storageId: storageId ?? '',
        location: path,
        recover: () => reading(() => reader.recover()),
        log: partition => guardedLog(reader.log(partition), reading),
        readPartition: (partition, range) => reading(() => reader.readPartition(partition, range)),
        aggregates: filter => reading(() => reader.aggregates(filter)),
        readAggregate: (key, range) => reading(() => reader.readAggregate(key, range)),
        latestSnapshot: key => reading(() => reader.latestSnapshot(key)),
        settings: () => reading(() => reader.settings()),
        close() {
          database.close()
          lock?.release()
        },
      }
    } catch (error) {
      database.close()
      throw error
    }
  } catch (error) {
    lock?.release()
    throw toStoreError(error, path)
  }
}
