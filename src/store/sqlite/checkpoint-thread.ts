// The thread that copies pages from the WAL into the database file while the writer commits.
import { type MessagePort, workerData } from 'node:worker_threads'
import type Database from 'better-sqlite3'
import { openDatabase } from '../open-database.ts'
import { syncCommits } from './reader/sqlite-connection.ts'
import { type ErrorMessage, isLocked, toErrorMessage, toStoreError } from './sqlite-errors.ts'
import { createWal, type Wal } from './writer/wal.ts'

export interface CheckpointInit {
  readonly path: string
  readonly port: MessagePort
  /** A flag that is 1 from the request of a checkpoint until its end. */
  readonly isRunning: Int32Array
}

export type ToCheckpoint = 'checkpoint' | 'close'
/** The error of a failed checkpoint. A successful one sends no message. */
export type FromCheckpoint = ErrorMessage

const { path, port, isRunning } = workerData as CheckpointInit
let connection: { readonly database: Database.Database; readonly wal: Wal } | undefined

function open(): NonNullable<typeof connection> {
  const database = openDatabase(path, { fileMustExist: true })
  // With a lower setting, nothing would be synced before the WAL is reset.
  syncCommits(database)
  return { database, wal: createWal(database) }
}

port.on('message', (message: ToCheckpoint) => {
  if (message === 'close') {
    connection?.database.close()
    port.close()
    return
  }
  try {
    connection ??= open()
    connection.wal.checkpoint()
  } catch (error) {
    // If another program holds a lock, the next checkpoint copies the remaining pages.
    if (!isLocked(error)) port.postMessage(toErrorMessage(toStoreError(error, path)) satisfies FromCheckpoint)
  }
  Atomics.store(isRunning, 0, 0)
  Atomics.notify(isRunning, 0)
})
