// Ends threads, but not within native code that cannot bear it. In a thread that was terminated, calls of Node-API fail. An addon that
// does not expect this aborts the whole process: better-sqlite3 does while it is loaded, and while it makes the rows of `expand()`.
import type { Worker } from 'node:worker_threads'

/** One number, shared by a thread and whoever ends it. It has the two bits below. */
export type EndGuard = Int32Array
const inNativeCode = 1
const ending = 2

/** For all threads together. An addon loads within a few milliseconds. */
const exitWaitMsMax = 3000

const guards = new Map<Worker, EndGuard>()

/** `start` hands the guard to its thread, which calls `useGuard`. */
export function startGuarded(start: (guard: EndGuard) => Worker): Worker {
  const guard = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT))
  const worker = start(guard)
  if (guards.size === 0) process.on('exit', waitAtExit)
  guards.set(worker, guard)
  worker.once('exit', () => {
    guards.delete(worker)
    if (guards.size === 0) process.off('exit', waitAtExit)
  })
  return worker
}

/** Instead of `terminate`, for any thread. Its `exit` tells when it is gone. */
export function endThread(worker: Worker): void {
  const guard = guards.get(worker)
  const terminate = (): void => void worker.terminate()
  if (guard === undefined || !askToEnd(guard)) terminate()
  else void Promise.resolve(Atomics.waitAsync(guard, 0, inNativeCode | ending).value).then(terminate)
}

/** From now on it enters no such code. True while it is still in some. */
const askToEnd = (guard: EndGuard): boolean => (Atomics.or(guard, 0, ending) & inNativeCode) !== 0

/** `process.exit` terminates all threads. */
function waitAtExit(): void {
  const deadlineMs = performance.now() + exitWaitMsMax
  for (const guard of [...guards.values()].filter(askToEnd))
    Atomics.wait(guard, 0, inNativeCode | ending, Math.max(0, deadlineMs - performance.now()))
}

// The side of the thread.

/** The guard of this thread. Undefined within `uninterrupted`, so that calls of it may be nested. */
let own: EndGuard | undefined

/** Once, before an addon is loaded. It guards the loading of every addon, also of those that people's code imports. */
export function useGuard(guard: EndGuard): void {
  own = guard
  const dlopen = process.dlopen.bind(process)
  process.dlopen = (...values) => uninterrupted(() => dlopen(...values))
}

/** This thread is not ended before `work` returns. When it is to end already, `work` does not begin. */
export function uninterrupted<Result>(work: () => Result): Result {
  const guard = own
  if (guard === undefined) return work()
  // Nobody wakes it but `terminate`.
  while (Atomics.compareExchange(guard, 0, 0, inNativeCode) !== 0) Atomics.wait(guard, 0, ending)
  own = undefined
  try {
    return work()
  } finally {
    own = guard
    Atomics.and(guard, 0, ending)
    Atomics.notify(guard, 0)
  }
}
