// Keeps a handler's thread alive when a promise that nobody awaits is rejected. Only what `handle` returns or throws decides
// a call, so such a rejection is merely reported. This file runs only on our own threads, never in an embedding program.
import { AsyncLocalStorage } from 'node:async_hooks'

/** Receives a rejection, with the id of the event whose call created the promise, if that is known. */
type OnRejection = (reason: unknown, event: string | null) => void

interface Origin {
  readonly onRejection: OnRejection
  readonly event: string | null
}

export interface RejectionWatch {
  /** Attributes the promises that `work` creates, now or later, to this file and this event. */
  within<Result>(event: string | null, work: () => Result): Result
  close(): void
}

const origins = new AsyncLocalStorage<Origin>()
/** One for each handler file of this thread. */
const listeners = new Set<OnRejection>()
let isListening = false

function dispatch(reason: unknown): void {
  const origin = origins.getStore()
  if (origin !== undefined) origin.onRejection(reason, origin.event)
  else for (const listener of listeners) listener(reason, null)
}

/** A rejection whose origin is unknown is reported to all files of the thread. */
export function watchRejections(onRejection: OnRejection): RejectionWatch {
  if (!isListening) process.on('unhandledRejection', dispatch)
  isListening = true
  listeners.add(onRejection)
  return {
    within: (event, work) => origins.run({ onRejection, event }, work),
    close: () => void listeners.delete(onRejection),
  }
}
