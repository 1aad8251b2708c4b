// Bounds the calls to an object store: each has a deadline, and only one is in progress.
import type { Cancel, Clock } from '../../../core/clock.ts'
import { GlynError } from '../../../core/errors.ts'
import { formatDuration } from '../../../core/text/format.ts'
import type { ObjectStore } from './object-store.ts'

/** A call that takes longer than this is reported in `status`. */
const slowCallMs = 10_000

/**
 * Stops waiting after `msMax`, but refuses further calls until the previous one has ended. A hung network file system can block a thread for
 * hours, and Node.js has only four. A listing gets `msMax` for each page, because it can have millions of names.
 */
export function oneCallAtATime(
  store: ObjectStore,
  { clock, msMax }: { readonly clock: Clock; readonly msMax: number },
): ObjectStore & { readonly waitsFor: () => string | null } {
  /** When the call in progress started, or last made progress. */
  let since: number | null = null
  const timeoutError = (): GlynError =>
    new GlynError(
      'TIMEOUT',
      `it has not answered a call for ${formatDuration(Math.max(1000, clock.now() - (since ?? clock.now())))}`,
    )

  async function call<Result>(
    action: (signal: AbortSignal, onProgress: () => void) => Promise<Result>,
    outer: AbortSignal,
  ): Promise<Result> {
    if (since !== null) throw timeoutError()
    outer.throwIfAborted()
    const controller = new AbortController()
    const failure = Promise.withResolvers<never>()
    const giveUp = (reason: unknown): void => {
      failure.reject(reason)
      controller.abort(reason)
    }
    const onAbort = (): void => giveUp(outer.reason)
    let cancel: Cancel = () => {}
    const restartDeadline = (): void => {
      if (controller.signal.aborted) return
      since = clock.now()
      cancel()
      cancel = clock.after(msMax, () => giveUp(timeoutError()))
    }
    const run = async (): Promise<Result> => {
      try {
        return await action(controller.signal, restartDeadline)
      } finally {
        since = null
      }
    }
    restartDeadline()
    outer.addEventListener('abort', onAbort)
    try {
      return await Promise.race([failure.promise, run()])
    } finally {
      cancel()
      outer.removeEventListener('abort', onAbort)
    }
  }

  return {
    location: store.location,
    list: (prefix, outer, options) =>
      call((signal, extend) => {
        const onProgress = (): void => {
          extend()
          options?.onProgress?.()
        }
        return store.list(prefix, signal, { ...options, onProgress })
      }, outer),
    create: (name, bytes, outer) => call(signal => store.create(name, bytes, signal), outer),
    read: (name, outer, options) => call(signal => store.read(name, signal, options), outer),
    remove: (name, outer) => call(signal => store.remove(name, signal), outer),
    waitsFor: () => (since !== null && clock.now() - since > slowCallMs ? timeoutError().message : null),
  }
}
