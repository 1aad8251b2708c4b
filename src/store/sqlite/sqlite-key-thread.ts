// The thread that writes keys. It groups queued messages into one transaction.
import { workerData } from 'node:worker_threads'
import { parentChannel } from '../../threads/own-messages.ts'
import type { KnownKeys } from '../key-store.ts'
import { keyDatabasePath } from './keys/key-files.ts'
import {
  type KeyChanges,
  noKeyChanges,
  openSqliteKeyWriter,
  type SqliteKeyWriter,
} from './keys/sqlite-key-writer.ts'
import { type ErrorMessage, toErrorMessage, toStoreError } from './sqlite-errors.ts'

export type ToKeyThread =
  | { readonly type: 'join'; readonly id: number; readonly known: KnownKeys }
  | { readonly type: 'told'; readonly id: number; readonly ids: readonly string[] }
  | { readonly type: 'close' }

export type FromKeyThread =
  | { readonly type: 'open' }
  | { readonly type: 'not-open'; readonly error: ErrorMessage }
  /** All requests up to this id are durable. */
  | { readonly type: 'done'; readonly through: number; readonly changes: KeyChanges }
  | { readonly type: 'failed'; readonly through: number; readonly error: ErrorMessage }
  | { readonly type: 'closed' }

/** The limit on messages per transaction, which bounds its duration and its response. */
const groupMax = 200

const port = parentChannel<ToKeyThread, FromKeyThread>()
const { directory } = workerData as { readonly directory: string }
const send = port.post
const receive = port.receive

function run(): void {
  let writer: SqliteKeyWriter
  try {
    writer = openSqliteKeyWriter(directory)
  } catch (error) {
    send({ type: 'not-open', error: toErrorMessage(toStoreError(error, keyDatabasePath(directory))) })
    port.close()
    return
  }
  send({ type: 'open' })
  port.onMessage((first: ToKeyThread) => {
    let next: ToKeyThread | undefined = first
    while (next !== undefined) {
      if (next.type === 'close') {
        writer.close()
        send({ type: 'closed' })
        port.close()
        return
      }
      next = write(writer, next)
    }
  })
}

/**
 * Writes a group and returns the message that did not fit. A failure applies to the whole group, none of which is known
 * to be durable.
 */
function write(writer: SqliteKeyWriter, first: ToKeyThread): ToKeyThread | undefined {
  const known: KnownKeys[] = []
  const recorded: string[] = []
  let through = 0
  let next: ToKeyThread | undefined = first
  for (let taken = 0; next !== undefined && next.type !== 'close' && taken < groupMax; taken += 1) {
    if (next.type === 'join') known.push(next.known)
    else recorded.push(...next.ids)
    through = next.id
    next = receive()
  }
  try {
    // `join` runs last, because it reports its changes only once.
    if (recorded.length > 0) writer.markRecorded(recorded)
    const changes = known.length > 0 ? writer.join(known) : noKeyChanges
    send({ type: 'done', through, changes })
  } catch (error) {
    send({ type: 'failed', through, error: toErrorMessage(toStoreError(error, keyDatabasePath(directory))) })
  }
  return next
}

run()
