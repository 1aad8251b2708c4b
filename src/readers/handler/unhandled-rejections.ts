// Makes a call fail if it forgets to await a promise that is rejected. Such a promise often outlives its call, so the call
// waits for it. Any other unhandled rejection is reported, and does not end the thread. This file runs only on our own
// threads, never in an embedding program.
import { AsyncLocalStorage } from 'node:async_hooks'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { promiseHooks } from 'node:v8'
import type { Clock } from '../../core/clock.ts'
import { systemClock } from '../../platform/system-clock.ts'
import { within } from '../../time/waiting.ts'

/** Receives a rejection, with the id of the event whose call created the promise, if that is known. */
type OnRejection = (reason: unknown, event: string | null) => void

interface Origin {
  readonly onRejection: OnRejection
  readonly event: string | null
  /** Set while the call runs: the reasons of its promises that are rejected, and still unhandled. */
  rejected?: Map<Promise<unknown>, unknown> | undefined
  /** Set while the call runs: its pending promises that no `then` has created, with the number of their continuations. */
  promises?: Map<Promise<unknown>, number> | undefined
  onSettled?: () => void
}

export interface RejectionWatch {
  /** Attributes the promises that `work` creates, now or later, to this file. */
  within<Result>(work: () => Result): Result
  /** Settles like `handle`, or rejects with the first unhandled rejection of a promise that it has created. */
  call<Result>(event: string, timeoutMs: number, handle: () => Result): Promise<Awaited<Result>>
  close(): void
}

/** A call waits at most this long, or half of the time that it has left. */
const patienceMs = 2000
/** A logger looks like a forgotten `await`, so a file's calls stop waiting once they have spent `patienceMs` in this period. */
const periodMs = 60_000

const origins = new AsyncLocalStorage<Origin>()
/** One for each handler file of this thread. */
const listeners = new Set<OnRejection>()
const tracked = new WeakMap<
  Promise<unknown>,
  { readonly origin: Origin; readonly parent?: Promise<unknown> }
>()
let isListening = false

const rejectedIn = new WeakMap<Promise<unknown>, Origin>()

function dispatch(reason: unknown, promise: Promise<unknown>): void {
  // The context is that of whichever call has opened the socket or timer that rejects the promise.
  const origin = tracked.get(promise)?.origin ?? origins.getStore()
  if (origin?.rejected !== undefined) {
    origin.rejected.set(promise, reason)
    rejectedIn.set(promise, origin)
  } else if (origin !== undefined) origin.onRejection(reason, origin.event)
  else for (const listener of listeners) listener(reason, null)
}

function countContinuation({ promises }: Origin, parent: Promise<unknown>, change: 1 | -1): void {
  const count = promises?.get(parent)
  if (count !== undefined) promises?.set(parent, count + change)
}

function init(promise: Promise<unknown>, parent: Promise<unknown> | undefined): void {
  const origin = parent === undefined ? origins.getStore() : tracked.get(parent)?.origin
  if (origin?.promises === undefined || (parent !== undefined && !origin.promises.has(parent))) return
  tracked.set(promise, parent === undefined ? { origin } : { origin, parent })
  if (parent === undefined) origin.promises.set(promise, 0)
  else countContinuation(origin, parent, 1)
}

function settled(promise: Promise<unknown>): void {
  const { origin, parent } = tracked.get(promise) ?? {}
  // V8 also names an async function as the parent of a value that it awaits. No continuation settles before its parent.
  if (origin !== undefined && parent !== undefined) countContinuation(origin, parent, -1)
  origin?.promises?.delete(promise)
  origin?.onSettled?.()
}

/** A rejection whose origin is unknown is reported to all files of the thread. */
export function watchRejections(report: OnRejection, clock: Clock = systemClock): RejectionWatch {
  if (!isListening) {
    // This module creates a promise that never settles. The first `fetch` would load it, and then wait for that promise.
    process.getBuiltinModule('node:stream/web')
    process.on('unhandledRejection', dispatch)
    process.on('rejectionHandled', promise => rejectedIn.get(promise)?.rejected?.delete(promise))
    promiseHooks.createHook({ init, settled })
  }
  isListening = true
  let period = { endMs: 0, spentMs: 0 }
  /** Once the file has had an unhandled rejection, only a wait that times out counts against it. */
  let isForgetful = false
  function noteForgetful(): void {
    if (!isForgetful) period.spentMs = 0
    isForgetful = true
  }
  function onRejection(reason: unknown, event: string | null): void {
    if (event !== null) noteForgetful()
    report(reason, event)
  }
  listeners.add(onRejection)

  async function awaitForgotten(origin: Origin, waitMs: number): Promise<void> {
    const isIdle = (): boolean => origin.promises?.values().every(count => count > 0) !== false
    // Node.js reports unhandled rejections at the end of a turn.
    await nextTurn()
    if (isIdle()) return
    const startMs = clock.now()
    if (startMs >= period.endMs) period = { endMs: startMs + periodMs, spentMs: 0 }
    if (period.spentMs >= patienceMs) return
    const idle = Promise.withResolvers<void>()
    origin.onSettled = () => isIdle() && idle.resolve()
    await within(clock, waitMs, idle.promise)
    if (!isForgetful || !isIdle()) period.spentMs += clock.now() - startMs
    await nextTurn()
  }

  return {
    within: work => origins.run({ onRejection, event: null }, work),
    async call<Result>(event: string, timeoutMs: number, handle: () => Result): Promise<Awaited<Result>> {
      const rejected = new Map<Promise<unknown>, unknown>()
      const origin: Origin = { onRejection, event, rejected, promises: new Map() }
      const endMs = clock.now() + timeoutMs
      try {
        const result = await origins.run(origin, handle)
        await awaitForgotten(origin, Math.min(patienceMs, Math.max(0, endMs - clock.now()) / 2))
        const [first] = rejected
        if (first === undefined) return result
        noteForgetful()
        rejected.delete(first[0])
        throw first[1]
      } finally {
        origin.promises = undefined
        origin.rejected = undefined
        for (const reason of rejected.values()) onRejection(reason, event)
      }
    },
    close: () => void listeners.delete(onRejection),
  }
}
