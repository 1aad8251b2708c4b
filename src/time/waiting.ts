// Delays, deadlines and retries. They all use the caller's clock, so that the simulator and tests control time.
import type { Cancel, Clock, Random } from '../core/clock.ts'
import { type GlynError, isEarlyRefusal, isGlynError, mayHaveArrived } from '../core/errors.ts'

/** The part of a clock that waiting needs. */
export type Timers = Pick<Clock, 'after'>

/** The longest delay of a Node timer (24.8 days). Node fires longer ones immediately. */
const timerMsMax = 2 ** 31 - 1

/** Like `setTimeout`, but accepts any delay, even a negative one. It implements `after` for the system clock. */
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
  // Node prints a warning for a negative delay.
  wait(Math.max(0, delayMs))
  return () => clearTimeout(timer)
}

/** Real timers, for threads and tools that never run in the simulator. */
export const realTimers: Timers = { after: (delayMs, action) => startTimer(delayMs, action) }

/** Resolves after pending messages and their continuations have run. */
export const nextTurn = (clock: Pick<Clock, 'soon'>): Promise<void> =>
  new Promise(resolve => void clock.soon(resolve))

/**
 * Returns a function that schedules the action for the next turn of the event loop. Calls before then are coalesced.
 */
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
 * Coalesces requests whose result must be fresh. A request in flight may have started too early for a new caller, so
 * new callers share the next request.
 */
export function sharingNext<Args extends readonly unknown[], Result>(
  request: (...args: Args) => Promise<Result>,
): (...args: Args) => Promise<Result> {
  let running: Promise<unknown> | undefined
  let next: Promise<Result> | undefined
  const begin = (args: Args): Promise<Result> => {
    const pending = request(...args)
    running = pending
    const done = (): void => {
      if (running === pending) running = undefined
    }
    pending.then(done, done)
    return pending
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

/** A mutex: each asynchronous action starts only after the previous one has finished. */
export interface OneAtATime {
  readonly isBusy: boolean
  /** Settles with the action's result or error. */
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

/** Resolves after the delay, or as soon as the signal aborts. It never rejects, so the caller must check the signal. */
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

/**
 * Runs the action repeatedly, waiting about `everyMs` before each run. The action must handle its own errors. Returns a
 * function that stops it.
 */
export function repeat(timers: Timers, everyMs: number, action: () => Promise<void> | void): Cancel {
  let isStopped = false
  let cancel: Cancel = () => {}
  const run = (): void => {
    const running = action()
    if (running instanceof Promise) void running.finally(next)
    else next()
  }
  const next = (): void => {
    if (!isStopped) cancel = timers.after(everyMs, run, 'poll')
  }
  next()
  return () => {
    isStopped = true
    cancel()
  }
}

/**
 * Runs the action with a signal that aborts after `timeoutMs`, or when `outer` aborts, with its reason. Always waits
 * for the action, even if it ignores the signal.
 */
export async function withDeadline<Result>(
  timers: Timers,
  timeoutMs: number,
  action: (signal: AbortSignal) => Promise<Result>,
  outer?: AbortSignal,
): Promise<Result> {
  const controller = new AbortController()
  const abort = (): void => controller.abort(outer?.reason)
  const cancel = timers.after(timeoutMs, () => controller.abort(new Error('the deadline passed')))
  outer?.addEventListener('abort', abort, { once: true })
  if (outer?.aborted === true) abort()
  try {
    return await action(controller.signal)
  } finally {
    cancel()
    outer?.removeEventListener('abort', abort)
  }
}

interface HardDeadline {
  readonly late: () => Error
  readonly outer?: AbortSignal | undefined
  readonly isExtended?: () => boolean
}

/**
 * Like {@link withDeadline}, for actions that may ignore their signal. It abandons the action and rejects immediately,
 * with the error from `late` or the reason of `outer`. While `isExtended` returns true at the deadline, it starts anew.
 */
export function withHardDeadline<Result>(
  timers: Timers,
  timeoutMs: number,
  action: (signal: AbortSignal) => Promise<Result> | Result,
  deadline: HardDeadline,
): Promise<Result> {
  // `AbortSignal.any` would leak, because Node retains such a signal and its listeners until it aborts.
  const controller = new AbortController()
  const work = {
    start: () => action(controller.signal),
    abort: (reason: unknown) => controller.abort(reason),
  }
  return runWithHardDeadline(timers, timeoutMs, work, deadline)
}

/** Like {@link withHardDeadline}, for work that can be aborted without the cost of a signal. */
export function runWithHardDeadline<Result>(
  timers: Timers,
  timeoutMs: number,
  work: { start(): Promise<Result> | Result; abort(reason: unknown): void },
  { late, outer, isExtended }: HardDeadline,
): Promise<Result> {
  return new Promise<Result>((resolve, reject) => {
    outer?.throwIfAborted()
    const end = (): void => {
      cancel()
      outer?.removeEventListener('abort', onAbort)
    }
    const giveUp = (reason: unknown): void => {
      end()
      work.abort(reason)
      reject(reason)
    }
    const onAbort = (): void => giveUp(outer?.reason)
    const onDeadline = (): void => {
      if (isExtended?.() === true) cancel = timers.after(timeoutMs, onDeadline)
      else giveUp(late())
    }
    let cancel = timers.after(Math.max(0, timeoutMs), onDeadline)
    outer?.addEventListener('abort', onAbort)
    // The wrapper turns a synchronous exception into a rejection.
    new Promise<Result>(begin => begin(work.start())).finally(end).then(resolve, reject)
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
 * Returns the exponential backoff before a retry, counted from 1: the minimum times 1, 2, 4 and so on, up to the
 * maximum. `random` adds jitter of up to minus 50%, so that callers that failed together do not retry together.
 */
export function backoffMs(attempt: number, backoff: Backoff, random?: Random): number {
  const longest = Math.min(backoff.backoffMsMax, backoff.backoffMsMin * 2 ** Math.min(attempt - 1, 20))
  return random === undefined ? longest : longest * (0.5 + random() / 2)
}

export interface Attempt {
  readonly timeoutMs: number
  /** True if an earlier attempt has an unknown outcome and may still arrive. */
  readonly isRetry: boolean
}

export interface RetryOptions {
  readonly clock: Pick<Clock, 'now' | 'after'>
  readonly random: Random
  readonly backoff: Backoff
  /** The timeout for all attempts together. */
  readonly timeoutMs: number
  /** The timeout for a single attempt. */
  readonly attemptMsMax?: number
  readonly signal?: AbortSignal | undefined
  /** Defaults to retrying errors that are `retryable`. */
  readonly mayRetry?: ((error: GlynError) => boolean) | undefined
  /** Called before each wait. */
  readonly onRetry?: ((error: GlynError) => void) | undefined
}

/** The timeout of an attempt that had less time than this is not meaningful. */
const meaningfulAttemptMsMin = 100
/** Quick retries would multiply the load of an overloaded node. */
export const overloadBackoff = { backoffMsMin: 500, backoffMsMax: 4000 }

/**
 * Retries until the action succeeds, fails permanently, or the next attempt would start after the deadline. On failure,
 * throws the last error, or the signal's reason if it aborted.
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
    // The first attempt gets the exact timeout, because error messages quote it to the caller.
    const leftMs = Math.max(1, Math.ceil(attempt === 1 ? options.timeoutMs : deadline - clock.now()))
    try {
      return await act({ timeoutMs: Math.min(leftMs, attemptMsMax), isRetry })
    } catch (error) {
      signal?.throwIfAborted()
      const delayMs = backoffMs(attempt, isEarlyRefusal(error) ? overloadBackoff : options.backoff, random)
      if (!isGlynError(error) || !mayRetry(error)) throw error
      if (clock.now() + delayMs >= deadline) {
        // Both errors leave the outcome unknown, but the earlier one explains why.
        const isCutOff =
          error.code === 'TIMEOUT' && leftMs < meaningfulAttemptMsMin && before?.code === 'UNAVAILABLE'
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
