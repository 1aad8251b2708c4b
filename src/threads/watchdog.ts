// Stops synchronous calls on this thread. V8 can only terminate all running JavaScript, which would drop unrelated promise
// callbacks. Within an evaluation of the inspector, however, termination ends with that evaluation. So the calls run inside
// one, and a second thread terminates it. The inspector connections are in memory, and open no port.
import { randomUUID } from 'node:crypto'
import type { Session } from 'node:inspector'
import { runInThisContext } from 'node:vm'
import { threadId } from 'node:worker_threads'
import { invariant } from '../core/assert.ts'
import { entryPointUrl } from '../core/entry-points.ts'
import { messageOf } from '../core/errors.ts'
import type { Log } from '../core/log.ts'
import type { Watchdog } from '../core/watched-calls.ts'
import { GuardedWorker } from './guarded-worker.ts'
import { cell, claimed, noCall, type WatchdogData } from './watchdog-cells.ts'

const callNumberMax = 2 ** 30

export interface RunningWatchdog extends Watchdog {
  close(): Promise<void>
}

/** Returns undefined, with a warning, if this process may not use the inspector. Throws OVERLOADED without a free thread. */
export function startWatchdog(log: Pick<Log, 'warn'>): RunningWatchdog | undefined {
  const warn = (error: unknown): void =>
    log.warn(
      { error: messageOf(error) },
      'code: the watchdog failed, so an endless loop would freeze this node',
    )
  const session = connect(warn)
  if (session === undefined) return undefined
  const cells = new Int32Array(new SharedArrayBuffer(Object.keys(cell).length * Int32Array.BYTES_PER_ELEMENT))
  const thread = new GuardedWorker(entryPointUrl('threads/watchdog-thread'), {
    workerData: { cells, threadId } satisfies WatchdogData,
  })
  thread.on('error', warn)
  thread.unref()

  // An evaluation sees only the globals of the thread's first context, and test runners load modules into others.
  const globals = runInThisContext('globalThis') as object
  const name = `glynWatched${randomUUID().replaceAll('-', '')}`
  const request = { expression: `${name}()`, allowUnsafeEvalBlockedByCSP: false }
  let next = (): void => {}
  Object.defineProperty(globals, name, { value: () => next(), configurable: true })
  let number = noCall
  let isClosed = false

  return {
    enter(work) {
      let hasReturned = false
      next = () => {
        work()
        hasReturned = true
      }
      if (isClosed) next()
      else session.post('Runtime.evaluate', request)
      if (hasReturned) return true
      invariant(
        Atomics.exchange(cells, cell.call, noCall) === claimed,
        'only the watchdog ends an evaluation',
      )
      for (const stream of [process.stdout, process.stderr]) finishWrite(stream)
      return false
    },
    begin(limitMs) {
      number = (number % callNumberMax) + 1
      cells[cell.limitMs] = limitMs
      Atomics.store(cells, cell.call, number)
    },
    end() {
      while (Atomics.compareExchange(cells, cell.call, number, noCall) !== number) {
        // The termination is on its way, and must not hit the code that follows the call.
      }
      return cells[cell.timedCall] === number ? (cells[cell.timedMs] ?? 0) : 0
    },
    async close() {
      await thread.terminate()
      isClosed = true
      session.disconnect()
      Reflect.deleteProperty(globals, name)
    },
  }
}

interface WritableState {
  readonly writing?: boolean
  /** True during a call of `_write`. */
  readonly sync?: boolean
  onwrite(): void
}

/** A loop that prints can be stopped in the middle of a write. The stream would then buffer all later output, also the log. */
function finishWrite(stream: object): void {
  const state = (stream as { readonly _writableState?: WritableState })._writableState
  if (state?.writing === true && state.sync === true) state.onwrite()
}

/** Node.js can be built without the inspector, and its permission model refuses it. */
function connect(onError: (error: unknown) => void): Session | undefined {
  try {
    const session = new (process.getBuiltinModule('node:inspector').Session)()
    session.connect()
    return session
  } catch (error) {
    onError(error)
    return undefined
  }
}
