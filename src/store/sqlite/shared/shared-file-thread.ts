// The thread of a shared SQLite file. The writes that wait together share one transaction.
import { workerData } from 'node:worker_threads'
import { GlynError, hasCode, isGlynError } from '../../../core/errors.ts'
import { parentChannel } from '../../../threads/own-messages.ts'
import type { RowChange, RowRange } from '../../row-store.ts'
import { type ErrorMessage, isLocked, toErrorMessage, toStoreError } from '../sqlite-errors.ts'
import { openSharedFile, type SharedFile } from './shared-file.ts'

export type FileCall =
  | { readonly type: 'read'; readonly range: RowRange }
  | { readonly type: 'write'; readonly changes: readonly RowChange[] }
  | { readonly type: 'close' }

type ToSharedFile = FileCall & { readonly number: number }

export type FromSharedFile = { readonly number: number } & (
  | { readonly value: unknown }
  | { readonly error: ErrorMessage }
)

/** The limit on the calls of one turn, for whose transaction other processes must wait. */
const turnCallsMax = 64

const port = parentChannel<ToSharedFile, FromSharedFile>()
const path = workerData as string

let file: SharedFile | null = null
/** After a disk failure the file's state is unknown, so all further calls fail. */
let failure: Error | null = null

/** Returns the error for the caller, and records it if it is fatal. */
function explain(error: unknown): Error {
  const explained = toStoreError(error, path)
  if (isLocked(error)) return new GlynError('UNAVAILABLE', explained.message)
  if (!isGlynError(error) && !hasCode(explained, 'STORE_FULL') && !hasCode(explained, 'STORE_READ_ONLY'))
    failure ??= explained
  return explained
}

/** `action` returns one value for each call. */
function answer(calls: readonly ToSharedFile[], action: (file: SharedFile) => readonly unknown[]): void {
  try {
    if (failure !== null) throw failure
    file ??= openSharedFile(path)
    const values = action(file)
    for (const [at, { number }] of calls.entries()) port.post({ number, value: values[at] })
  } catch (thrown) {
    const error = toErrorMessage(explain(thrown))
    for (const { number } of calls) port.post({ number, error })
  }
}

port.onMessage(first => {
  const calls = [first]
  while (calls.length < turnCallsMax) {
    const next = port.receive()
    if (next === undefined) break
    calls.push(next)
  }
  for (const call of calls) if (call.type === 'read') answer([call], ({ read }) => [read(call.range)])
  const writes = calls.filter(call => call.type === 'write')
  if (writes.length > 0) answer(writes, ({ write }) => write(writes.map(({ changes }) => changes)))
  if (calls.some(({ type }) => type === 'close')) {
    file?.close()
    port.close()
  }
})
