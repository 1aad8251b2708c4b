// The thread of a shared SQLite store. It groups queued appends into one transaction and runs other calls individually.
import { workerData } from 'node:worker_threads'
import { GlynError, isGlynError } from '../../../core/errors.ts'
import { parentChannel } from '../../../threads/own-messages.ts'
import { sqliteCodeOf, toErrorMessage, toStoreError } from '../sqlite-errors.ts'
import { openSharedFile, type SharedFile } from './shared-file.ts'
import type { FromSharedFile, SharedFileInit, ToSharedFile } from './shared-file-messages.ts'

/** The limit on appends per transaction, for which other calls and processes must wait. */
const groupAppendsMax = 2000

type AppendMessage = Extract<ToSharedFile, { readonly type: 'append' }>

const port = parentChannel<ToSharedFile, FromSharedFile>()
const { path } = workerData as SharedFileInit

let file: SharedFile | null = null
/** After a disk failure the file's state is unknown, so all further calls fail. */
let failure: Error | null = null

const send = port.post
const receive = port.receive

function opened(): SharedFile {
  if (failure !== null) throw failure
  file ??= openSharedFile(path)
  return file
}

/** Returns the error for the caller, and records it if it is fatal. */
function explain(error: unknown): Error {
  if (sqliteCodeOf(error)?.startsWith('SQLITE_BUSY')) {
    return new GlynError(
      'UNAVAILABLE',
      `store ${path}: other processes kept it locked; nothing was written`,
      {
        cause: error,
      },
    )
  }
  const explained = toStoreError(error, path)
  const isCertain =
    isGlynError(error) ||
    (isGlynError(explained) && ['STORE_FULL', 'STORE_READ_ONLY'].includes(explained.code))
  if (!isCertain) failure ??= explained
  return explained
}

const fail = (number: number, error: unknown): void =>
  send({ type: 'failed', number, error: toErrorMessage(explain(error)) })

/** Commits a group of appends. Returns the next message, which is not an append or did not fit. */
function append(first: AppendMessage): ToSharedFile | undefined {
  const group = [first]
  let appends = first.call.appends.length
  let next = receive()
  while (next?.type === 'append' && appends + next.call.appends.length <= groupAppendsMax) {
    group.push(next)
    appends += next.call.appends.length
    next = receive()
  }
  try {
    const results = opened().append(group.map(({ call }) => call))
    for (const [at, { number }] of group.entries()) {
      const result = results[at]
      if (result instanceof GlynError) fail(number, result)
      else send({ type: 'done', number, value: result })
    }
  } catch (error) {
    for (const { number } of group) fail(number, error)
  }
  return next
}

function call(message: Extract<ToSharedFile, { readonly type: 'call' }>): void {
  const { number, method } = message
  try {
    const run = opened()[method] as (...values: readonly unknown[]) => unknown
    send({ type: 'done', number, value: run(...message.arguments) })
  } catch (error) {
    fail(number, error)
  }
}

port.onMessage((first: ToSharedFile) => {
  let next: ToSharedFile | undefined = first
  while (next !== undefined) {
    if (next.type === 'close') {
      file?.close()
      send({ type: 'closed' })
      port.close()
      return
    }
    if (next.type === 'append') {
      next = append(next)
    } else {
      call(next)
      next = receive()
    }
  }
})
