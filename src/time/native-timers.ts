// Timers that keep working while a test runner fakes the global ones, whether it did so before or after this module was loaded.
import { scheduler } from 'node:timers/promises'
import { MessageChannel } from 'node:worker_threads'
import type { Cancel } from '../core/clock.ts'

/** Like `queueMicrotask`, which Jest's fake timers replace. */
export function nativeMicrotask(action: () => unknown): void {
  void Promise.resolve().then(action)
}

/** Like `setImmediate`. Fake timers replace that function in `node:timers` too, but none replaces `scheduler.yield`. */
export function nativeImmediate(action: () => void): void {
  void scheduler.yield().then(action)
}

/** Like `setTimeout`, but much more expensive. It keeps the process alive until it has fired or is cancelled. */
export function nativeTimeout(delayMs: number, action: () => void): Cancel {
  const cell = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT))
  // A pending `waitAsync` does not keep the event loop running, but an open port does.
  const { port1: keepAlive } = new MessageChannel()
  keepAlive.ref()
  let isCancelled = false
  void Promise.resolve(Atomics.waitAsync(cell, 0, 0, delayMs).value).then(() => {
    keepAlive.close()
    if (!isCancelled) action()
  })
  return () => {
    isCancelled = true
    Atomics.notify(cell, 0)
  }
}
