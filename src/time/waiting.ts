// Waiting: for a time, for something that may take too long, and between attempts at something that may fail. All of it is on the
// clock of the caller, so that the simulator and tests decide how time passes.
import type { Cancel, Clock, Random } from '../core/clock.ts'
import { type GlynError, isGlynError, mayHaveArrived } from '../core/errors.ts'

/** What a wait needs of a clock. */
export type Timers = Pick<Clock, 'after'>

/** Node's timers hold no more (24.8 days), and fire at once what is further away. */
const timerMsMax = 2 ** 31 - 1

/** `setTimeout` for delays of any length, also for moments that have passed: `after` of the clock of the machine. */
export function startTimer(
  delayMs: number,
  action: () => void,
  { setTimeout, clearTimeout }: Pick<typeof globalThis, 'setTimeout' | 'clearTimeout'> = globalThis,
): Cancel {
  let timer: NodeJS.Timeout
  const wait = (leftMs: number): void => {
    timer =
      leftMs > timerMsMax
        ? setTimeout(() => wait(leftMs - timerMsMax), timerMsMax)
        : setTimeout(action, leftMs)
  }
  // Node warns on stderr of a delay below zero.
  wait(Math.max(0, delayMs))
  return () => clearTimeout(timer)
}

/** For waits of threads and tools that no simulator runs. */
export const realTimers: Timers = { after: startTimer }

/** After what waits already: messages, and what they lead to. */
export const nextTurn = (clock: Pick<Clock, 'soon'>): Promise<void> =>
  new Promise(resolve => void clock.soon(resolve))

/** Does it in the next turn, once, however often it is asked for until then. */
export function oncePerTurn(clock: Pick<Clock, 'soon'>, action: () => void): () => void {
  let isDue = false
  return () => {
    if (isDue) return
    isDue = true
    clock.soon(() => {
      isDue = false
      action()
    })
  }
}

/**
 * For a question whose answer speaks of when it is asked. One that is under way may have been asked too early for those who come now: they
 * share the next one.
 */
export function sharingNext<Args extends readonly unknown[], Result>(
  ask: (...args: Args) => Promise<Result>,
): (...args: Args) => Promise<Result> {
  let running: Promise<unknown> | undefined
  let next: Promise<Result> | undefined
  const begin = (args: Args): Promise<Result> => {
    const asked = ask(...args)
    running = asked
    const done = (): void => {
      if (running === asked) running = undefined
    }
    asked.then(done, done)
    return asked
  }
  return (...args) => {
    if (running === undefined) return begin(args)
    next ??= running
      .catch(() => undefined)
      .then(() => {
        next = undefined
        return begin(args)
      })
    return next
  }
}

/** Actions that take time, one after the other: none begins before the one before it has ended. */
export interface OneAtATime {
  readonly isBusy: boolean
  /** Returns what the action does, or rejects with what it throws. */
  run<Result>(action: () => Promise<Result>): Promise<Result>
}

export function createOneAtATime(): OneAtATime {
  let working: Promise<void> | undefined
  return {
    get isBusy() {
      return working !== undefined
    },
    async run(action) {
      while (working !== undefined) await working
      const { promise, resolve } = Promise.withResolvers<void>()
      working = promise
      try {
        return await action()
      } finally {
        working = undefined
        resolve()
      }
    },
  }
}

/** Resolves after the delay, or as soon as the signal aborts. Never rejects: ask the signal. */
export function pause(timers: Timers, delayMs: number, signal?: AbortSignal): Promise<void> {
  return new Promise(resolve => {
    if (signal?.aborted === true) {
      resolve()
      return
    }
    const end = (): void => {
      cancel()
      signal?.removeEventListener('abort', end)
      resolve()
    }
    const cancel = timers.after(delayMs, end)
    signal?.addEventListener('abort', end)
  })
}

/** Runs the action after `everyMs`, and again so long after each end of it. It deals with its own errors. Returns how to stop that. */
export function repeat(timers: Timers, everyMs: number, action: () => Promise<void> | void): Cancel {
  let isOver = false
  let cancel: Cancel = () => {}
  const next = (): void => {
    if (isOver) return
    cancel = timers.after(everyMs, () => {
      const running = action()
      if (running instanceof Promise) void running.finally(next)
      else next()
    })
  }
  next()
  return () => {
    isOver = true
    cancel()
  }
}

/**
 * Runs the action with a signal that aborts after `timeoutMs`, or with the outer one and its reason. Ends when the action does:
 * one that ignores its signal is waited for.
 */
export async function withDeadline<Result>(
  timers: Timers,
  timeoutMs: number,
  action: (signal: AbortSignal) => Promise<Result>,
  outer?: AbortSignal,
): Promise<Result> {
  const ending = new AbortController()
  const abort = (): void => ending.abort(outer?.reason)
  const cancel = timers.after(timeoutMs, () => ending.abort(new Error('the deadline passed')))
  outer?.addEventListener('abort', abort, { once: true })
  if (outer?.aborted === true) abort()
  try {
    return await action(ending.signal)
  } finally {
    cancel()
    outer?.removeEventListener('abort', abort)
  }
}

/**
 * As {@link withDeadline}, for actions that may ignore their signal: rejects at once, with what `late` makes or with the reason of
 * the outer signal, and nobody waits for the action any more.
 */
export function withHardDeadline<Result>(
  timers: Timers,
  timeoutMs: number,
  action: (signal: AbortSignal) => Promise<Result> | Result,
  { late, outer }: { readonly late: () => Error; readonly outer?: AbortSignal | undefined },
): Promise<Result> {
  return new Promise<Result>((resolve, reject) => {
    outer?.throwIfAborted()
    // Not AbortSignal.any: Node keeps such a signal, with all that listens to it, until it is aborted.
    const ending = new AbortController()
    const end = (): void => {
      cancel()
      outer?.removeEventListener('abort', onAbort)
    }
    const giveUp = (reason: unknown): void => {
      end()
      ending.abort(reason)
      reject(reason)
    }
    const onAbort = (): void => giveUp(outer?.reason)
    const cancel = timers.after(Math.max(0, timeoutMs), () => giveUp(late()))
    outer?.addEventListener('abort', onAbort)
    // What it throws at once and what it rejects with are the same.
    new Promise<Result>(begin => begin(action(ending.signal))).finally(end).then(resolve, reject)
  })
}

/** Settles as the promise does, or after `timeoutMs` resolves with undefined. */
export async function within<Result>(
  timers: Timers,
  timeoutMs: number,
  promise: Promise<Result>,
): Promise<Result | undefined> {
  const { promise: deadline, resolve } = Promise.withResolvers<undefined>()
  const cancel = timers.after(timeoutMs, () => resolve(undefined))
  try {
    return await Promise.race([promise, deadline])
  } finally {
    cancel()
  }
}

export interface Backoff {
  readonly backoffMsMin: number
  readonly backoffMsMax: number
}

/**
 * How long to wait before the `attempt`-th retry, from 1: 1, 2, 4, … times the minimum, up to the maximum. With `random` it is
 * that or down to half of it, so that many who failed together do not come back together.
 */
export function backoffMs(attempt: number, backoff: Backoff, random?: Random): number {
  const longest = Math.min(backoff.backoffMsMax, backoff.backoffMsMin * 2 ** Math.min(attempt - 1, 20))
  return random === undefined ? longest : longest * (0.5 + random() / 2)
}

export interface Attempt {
  readonly timeoutMs: number
  /** What became of an attempt before this one is not known: it may still arrive. */
  readonly isRetry: boolean
}

export interface RetryOptions {
  readonly clock: Clock
  readonly random: Random
  readonly backoff: Backoff
  /** For all attempts together. */
  readonly timeoutMs: number
  /** For one of them. */
  readonly attemptMsMax?: number
  readonly signal?: AbortSignal | undefined
  /** Those that are `retryable` when left out. */
  readonly mayRetry?: (error: GlynError) => boolean
  /** Told before each wait. */
  readonly onRetry?: (error: GlynError) => void
}

/** That an attempt with less time than this was not answered says nothing. */
const tellingMsMin = 100

/**
 * Tries until it succeeds, fails in a way that another attempt does not cure, or another one would begin after the deadline; then
 * throws the last error. Throws the reason of the signal when that is aborted.
 */
export async function retrying<Result>(
  act: (attempt: Attempt) => Promise<Result>,
  options: RetryOptions,
): Promise<Result> {
  const { clock, random, signal, attemptMsMax = Number.POSITIVE_INFINITY } = options
  const { mayRetry = ({ retryable }) => retryable } = options
  const deadline = clock.now() + options.timeoutMs
  let isRetry = false
  let before: GlynError | undefined
  for (let attempt = 1; ; attempt += 1) {
    const leftMs = Math.max(1, Math.ceil(deadline - clock.now()))
    try {
      return await act({ timeoutMs: Math.min(leftMs, attemptMsMax), isRetry })
    } catch (error) {
      signal?.throwIfAborted()
      const delayMs = backoffMs(attempt, options.backoff, random)
      if (!isGlynError(error) || !mayRetry(error)) throw error
      if (clock.now() + delayMs >= deadline) {
        // Both leave the outcome open, and the one before says why.
        const isCutOff = error.code === 'TIMEOUT' && leftMs < tellingMsMin && before?.code === 'UNAVAILABLE'
        throw isCutOff ? before : error
      }
      before = error
      isRetry ||= mayHaveArrived(error)
      options.onRetry?.(error)
      await pause(clock, delayMs, signal)
      signal?.throwIfAborted()
    }
  }
}
