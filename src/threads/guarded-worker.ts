// Terminates threads, but never inside native code that cannot tolerate it. Node-API calls fail in a terminated thread,
// and an addon that does not expect this aborts the whole process. better-sqlite3 does so while it loads, while it
// builds the rows of `expand()`, and while it reads a virtual table.

import { getEnvironmentData, setEnvironmentData, Worker, type WorkerOptions } from 'node:worker_threads'
import { entryPointUrl } from '../core/entry-points.ts'
import { GlynError } from '../core/errors.ts'
import { faultOf } from '../core/failures/faults.ts'
import { machineFaults } from '../machine/machine-faults.ts'
import { inheritedOptions } from './inherited-options.ts'
import { envelopeOf, isEnvelope } from './own-messages.ts'

/** One integer with the two flags below, shared between a thread and its parent. */
type EndGuard = Int32Array
const inNativeCode = 1
const ending = 2

/** A new thread receives a copy of the environment data, so `workerData` stays the caller's. */
const startKey = 'glyn-node/thread-start'

interface ThreadStart {
  readonly guard: EndGuard
  /** Terminating a thread also terminates the threads that it has started. */
  readonly parentGuard: EndGuard | undefined
  readonly moduleUrl: string
}

/** The total wait for all threads at exit. An addon loads within a few milliseconds. */
const exitWaitMsMax = 3000

const guards = new Map<Worker, EndGuard>()

/** A worker that is safe to terminate at any moment, and talks only to `parentChannel`. A lint rule allows no other in `src`. */
export class GuardedWorker extends Worker {
  constructor(module: URL, { env, execArgv, ...options }: WorkerOptions & { env?: NodeJS.ProcessEnv }) {
    const guard = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT))
    setEnvironmentData(startKey, { guard, parentGuard: own, moduleUrl: module.href } satisfies ThreadStart)
    try {
      super(entryPointUrl('threads/guarded-entry'), { ...options, ...inheritedOptions(env, execArgv) })
    } catch (cause) {
      if (faultOf(cause) !== 'threads') throw cause
      throw new GlynError('OVERLOADED', `${machineFaults.threads.cause} (EAGAIN)`, { cause })
    }
    if (guards.size === 0) process.on('exit', waitAtExit)
    guards.set(this, guard)
    this.once('exit', () => {
      guards.delete(this)
      if (guards.size === 0) process.off('exit', waitAtExit)
      // A thread can run out of memory inside guarded code.
      Atomics.notify(guard, 0)
    })
  }

  override postMessage(message: unknown, transferred?: WorkerOptions['transferList']): void {
    super.postMessage(envelopeOf(message), transferred)
  }

  override emit(event: string | symbol, ...values: unknown[]): boolean {
    if (event !== 'message') return super.emit(event, ...values)
    return isEnvelope(values[0]) && super.emit(event, values[0].glyn)
  }

  override async terminate(): Promise<number> {
    const guard = guards.get(this)
    if (guard !== undefined && askToEnd(guard)) await Atomics.waitAsync(guard, 0, inNativeCode | ending).value
    return super.terminate()
  }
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

/** Guards the loading of every addon, including those that user code imports. */
export function installGuard(): ThreadStart {
  const start = getEnvironmentData(startKey) as ThreadStart
  own = start.guard
  const dlopen = process.dlopen.bind(process)
  process.dlopen = (...values) => uninterrupted(() => holding(start.parentGuard, () => dlopen(...values)))
  return start
}

/** Runs `work` without being terminated. If termination was already requested, `work` never starts. */
export function uninterrupted<Result>(work: () => Result): Result {
  return isGuarded ? work() : holding(own, work)
}

/** Whether a termination would have to wait for the running code. */
export const isUninterrupted = (): boolean => isGuarded

function holding<Result>(guard: EndGuard | undefined, work: () => Result): Result {
  if (guard === undefined) return work()
  enter(guard)
  try {
    return work()
  } finally {
    leave(guard)
  }
}

/**
 * Allows termination during a callback from guarded code. If termination was requested, this never returns, so the
 * native caller does not continue in a terminated thread.
 */
export function interruptible<Result>(work: () => Result): Result {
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
