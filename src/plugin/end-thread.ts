// Terminates threads, but never inside native code that cannot tolerate it. Node-API calls fail in a terminated thread,
// and an addon that does not expect this aborts the whole process. better-sqlite3 does so while it loads, while it
// builds the rows of `expand()`, and while it reads a virtual table.
import type { Worker } from 'node:worker_threads'
import { guardSqlite, isSqliteAddon } from './guard-sqlite.ts'

/** One integer with the two flags below, shared between a thread and its parent. */
export type EndGuard = Int32Array
const inNativeCode = 1
const ending = 2

/** The total wait for all threads at exit. An addon loads within a few milliseconds. */
const exitWaitMsMax = 3000

const guards = new Map<Worker, EndGuard>()

/** Starts a guarded thread. `start` must pass the guard to the thread, which calls `useGuard`. */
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

/** Use this instead of `terminate` for any thread. The worker's `exit` event reports when it is gone. */
export function endThread(worker: Worker): void {
  const guard = guards.get(worker)
  const terminate = (): void => void worker.terminate()
  if (guard === undefined || !askToEnd(guard)) terminate()
  else void Promise.resolve(Atomics.waitAsync(guard, 0, inNativeCode | ending).value).then(terminate)
}

/** Prevents the thread from entering guarded code, and returns whether it is currently inside such code. */
const askToEnd = (guard: EndGuard): boolean => (Atomics.or(guard, 0, ending) & inNativeCode) !== 0

/** Waits for threads to leave guarded code, because `process.exit` terminates all of them. */
function waitAtExit(): void {
  const deadlineMs = performance.now() + exitWaitMsMax
  for (const guard of [...guards.values()].filter(askToEnd))
    Atomics.wait(guard, 0, inNativeCode | ending, Math.max(0, deadlineMs - performance.now()))
}

// The following code runs inside the guarded thread.

let own: EndGuard | undefined
/** Whether this thread has set `inNativeCode`. It lets guarded sections nest. */
let isGuarded = false

/**
 * Guards the loading of every addon, including those that user code imports, and every call of better-sqlite3. Call it
 * once, before any addon is loaded.
 */
export function useGuard(guard: EndGuard): void {
  own = guard
  const dlopen = process.dlopen.bind(process)
  process.dlopen = (...values) => {
    uninterrupted(() => dlopen(...values))
    const { exports } = values[0] as { readonly exports?: unknown }
    if (isSqliteAddon(exports)) guardSqlite(exports, { uninterrupted, interruptible })
  }
}

/** Runs `work` without being terminated. If termination was already requested, `work` never starts. */
function uninterrupted<Result>(work: () => Result): Result {
  if (own === undefined || isGuarded) return work()
  enter(own)
  try {
    return work()
  } finally {
    leave(own)
  }
}

/**
 * Allows termination during a callback from guarded code. If termination was requested, this never returns, so the
 * native caller does not continue in a terminated thread.
 */
function interruptible<Result>(work: () => Result): Result {
  if (own === undefined || !isGuarded) return work()
  leave(own)
  try {
    return work()
  } finally {
    enter(own)
  }
}

function enter(guard: EndGuard): void {
  // Only `terminate` ends this wait.
  while (Atomics.compareExchange(guard, 0, 0, inNativeCode) !== 0) Atomics.wait(guard, 0, ending)
  isGuarded = true
}

function leave(guard: EndGuard): void {
  isGuarded = false
  if ((Atomics.and(guard, 0, ending) & ending) !== 0) Atomics.notify(guard, 0)
}
