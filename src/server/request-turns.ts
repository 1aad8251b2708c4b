// Starts the requests that arrive in one turn of the event loop together, after all sockets have been read. Each stage of
// the work (parsing, access checks, deciding) then runs for many requests in a row, while its code is in the CPU's caches.
import { AsyncResource } from 'node:async_hooks'
import { nativeImmediate } from '../time/native-timers.ts'

/**
 * Returns a function that queues a request. Requests start in the order of their arrival, before the event loop
 * waits again. A single request is therefore not delayed.
 */
export function createRequestTurns(): (start: () => void) => void {
  let waiting: (() => void)[] = []
  const startAll = (): void => {
    const starts = waiting
    waiting = []
    for (const start of starts) start()
  }
  return start => {
    // Without its own context, a request would join the trace of the turn's first request.
    const context = new AsyncResource('glyn:request')
    if (waiting.push(() => context.runInAsyncScope(start)) === 1) nativeImmediate(startAll)
  }
}
