// Lets one reader wait for a notification. A notification that arrives while the reader is not waiting is remembered.
import type { Cancel, Clock } from '../core/clock.ts'

export interface Waker {
  wake(): void
  /** Resolves on the next wake, when the signal aborts, or after the timeout. */
  next(timeoutMs?: number): Promise<void>
  close(): void
}

export function createWaker(signal: AbortSignal, clock: Pick<Clock, 'after'>): Waker {
  let isAwake = false
  let waiting: (() => void) | undefined
  const wake = (): void => {
    isAwake = true
    waiting?.()
  }
  signal.addEventListener('abort', wake)
  return {
    wake,
    async next(timeoutMs) {
      if (!isAwake) {
        let cancel: Cancel | undefined
        await new Promise<void>(resolve => {
          waiting = resolve
          if (timeoutMs !== undefined) cancel = clock.after(timeoutMs, resolve)
        })
        cancel?.()
        waiting = undefined
      }
      isAwake = false
    },
    close: () => signal.removeEventListener('abort', wake),
  }
}
