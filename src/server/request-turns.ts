// Starts the requests that arrive in one turn of the event loop together, after all sockets have been read. Each stage of
// the work (parsing, access checks, deciding) then runs for many requests in a row, while its code is in the CPU's caches.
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
    if (waiting.push(start) === 1) nativeImmediate(startAll)
  }
}
