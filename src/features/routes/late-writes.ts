// Keeps a route's thread alive if its code overlooks that a request has ended. Any visitor can end a request, and a restart
// would fail the requests of all others.

interface LateWrite {
  readonly controller: object
  /** The stack of the call, which identifies the code that writes. */
  readonly writer: string
}

/** The errors that only say that a request has ended. */
const lateErrors = new WeakMap<object, LateWrite | null>()
const lastUncaught = new WeakMap<object, string>()
/** Code that neither catches the error of a late write nor is stopped by it, such as the callback of an interval. */
const carelessWriters = new Set<string>()
const carelessWritersMax = 1000

export const lateAdvice =
  "its code used a stream or a signal of a request that had ended, and did not catch the error. The thread continues, but timers of that request may too. Stop them in the stream's cancel(), and handle the errors of the request's body"

/** Marks the reason with which a request's signal and streams end. */
export function asEndOfRequest<Reason extends Error>(reason: Reason): Reason {
  lateErrors.set(reason, null)
  return reason
}

/** Call it for an error that the route's code has not caught. Returns true if the end of a request has caused it. */
export function noteUncaught(error: unknown): boolean {
  const write = lateErrors.get(Object(error))
  if (write) lastUncaught.set(write.controller, write.writer)
  // Node's streams and timers wrap the reason of a signal in an AbortError.
  return write !== undefined || (error instanceof Error && lateErrors.has(Object(error.cause)))
}

/** Call it once, and only on a route's own thread. Every other uncaught exception still ends the thread. */
export function surviveLateWrites(onSurvived: (error: unknown) => void): void {
  for (const { prototype } of [ReadableStreamDefaultController, ReadableByteStreamController]) {
    watchWrites(prototype, 'enqueue')
    watchWrites(prototype, 'close')
  }
  watchWrites(TransformStreamDefaultController.prototype, 'enqueue')
  // A permanent listener would change how other errors end the thread, and what an error tracker does with them.
  process.on('uncaughtExceptionMonitor', error => {
    if (noteUncaught(error)) process.once('uncaughtException', onSurvived)
  })
}

/**
 * A write to a closed stream still throws, because correct code may rely on that to stop. Only careless writers are
 * spared: a loop over the streams of all visitors would otherwise never get past the closed one.
 */
function watchWrites(prototype: object, method: 'enqueue' | 'close'): void {
  const write = Reflect.get(prototype, method) as (chunk?: unknown) => void
  Reflect.set(prototype, method, function (this: object, chunk?: unknown): void {
    try {
      write.call(this, chunk)
    } catch (error) {
      const { code, stack: writer = '' } = Object(error) as NodeJS.ErrnoException
      // A byte stream refuses an empty chunk with the same code.
      const isEmpty = this instanceof ReadableByteStreamController && Object(chunk).byteLength === 0
      if (code !== 'ERR_INVALID_STATE' || isEmpty) throw error
      if (lastUncaught.get(this) === writer && carelessWriters.size < carelessWritersMax)
        carelessWriters.add(writer)
      if (carelessWriters.has(writer)) return
      lateErrors.set(error as Error, { controller: this, writer })
      throw error
    }
  })
}
