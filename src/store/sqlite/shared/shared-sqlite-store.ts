// The main thread's side of a SQLite file that the nodes of one machine share. It forwards calls to a thread.

import { dirname, resolve } from 'node:path'
import type { Worker } from 'node:worker_threads'
import { checkOptionNames, type FieldNames } from '../../../core/code/unknown-fields.ts'
import { entryPointUrl } from '../../../core/entry-points.ts'
import { GlynError, messageOf } from '../../../core/errors.ts'
import { showValue } from '../../../core/text/format.ts'
import { GuardedWorker } from '../../../threads/guarded-worker.ts'
import { makeDirectory } from '../../make-directory.ts'
import type { Store, StoreCallOptions } from '../../row-store.ts'
import { fromErrorMessage } from '../sqlite-errors.ts'
import type { FileCall, FromSharedFile } from './shared-file-thread.ts'

const fileThread = entryPointUrl('store/sqlite/shared/shared-file-thread')

/** With this many pending calls the disk is not keeping up, and further calls are refused. */
const waitingCallsMax = 16_384

/**
 * Creates a store in one SQLite file, for the nodes of one machine. They may run in one process or several, each with
 * its own store object. The store is as durable as the disk. One process writes at a time, so a process that is frozen
 * during a write stops all nodes. Do not use it on a network file system.
 *
 * The file at `path` and its directory are created if missing. Throws INVALID_ARGUMENT for an empty path. A file of
 * release 0.12.0 or earlier is refused with STORE_FORMAT, whose message has the commands that migrate it.
 */
export function sharedSqliteStore(options: { readonly path: string }): Store {
  const { path } = options
  if (typeof path !== 'string' || path === '' || path === ':memory:') {
    const shown = showValue(path)
    throw new GlynError(
      'INVALID_ARGUMENT',
      `sharedSqliteStore: path is ${shown}; allowed: the path of a file`,
    )
  }
  const fields: FieldNames<typeof options> = { path: true }
  checkOptionNames('sharedSqliteStore', options, fields)
  return createStore(path)
}

function createStore(path: string): Store {
  const waiting = new Map<number, PromiseWithResolvers<unknown>>()
  /** Null before the first call, and after the thread has exited. The next call then starts one. */
  let thread: { readonly worker: Worker; readonly exited: Promise<unknown> } | null = null
  let lastNumber = 0
  let isClosed = false
  const unavailable = (why: string) => new GlynError('UNAVAILABLE', `store ${path}: ${why}`)

  function start(): NonNullable<typeof thread> {
    makeDirectory(dirname(path), { what: 'the folder of the store' })
    const worker = new GuardedWorker(fileThread, { workerData: path, name: 'glyn-shared-file' })
    let reason = 'exited'
    worker.on('message', (message: FromSharedFile) => {
      const call = waiting.get(message.number)
      waiting.delete(message.number)
      if ('error' in message) call?.reject(fromErrorMessage(message.error))
      else call?.resolve(message.value)
    })
    worker.on('error', (error: unknown) => {
      reason = `crashed: ${messageOf(error)}`
    })
    worker.on('exit', () => {
      thread = null
      for (const { reject } of waiting.values()) reject(unavailable(`its thread ${reason}`))
      waiting.clear()
    })
    return { worker, exited: new Promise(done => worker.on('exit', done)) }
  }

  /** The thread cannot drop a call that it has received, so an abandoned one counts as waiting until it ends. */
  async function send<Value>(call: FileCall, { signal }: StoreCallOptions = {}): Promise<Value> {
    signal?.throwIfAborted()
    if (isClosed) throw unavailable('it is closed')
    if (waiting.size >= waitingCallsMax) throw unavailable(`${waiting.size} calls are waiting for the disk`)
    thread ??= start()
    lastNumber += 1
    thread.worker.postMessage({ ...call, number: lastNumber })
    const answer = Promise.withResolvers<unknown>()
    waiting.set(lastNumber, answer)
    return (await answer.promise) as Value
  }

  return {
    location: path,
    file: resolve(path),
    read: (range, options) => send({ type: 'read', range }, options),
    write: (changes, options) => send({ type: 'write', changes }, options),
    async close() {
      if (!isClosed) thread?.worker.postMessage({ type: 'close' } satisfies FileCall)
      isClosed = true
      await thread?.exited
    },
  }
}
