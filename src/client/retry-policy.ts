// The retry policy of all external callers: the CLI, `connect`, batches and `glyn-node/client`. This file also runs in
// browsers.
//
// Only two loops retry a command. This one resends it to a node until the outcome is known or time runs out. That
// node's router (src/registry/router.ts) looks for the leader within the remaining time. A mesh client has its own
// router, and needs no second loop for commands. All attempts share the command id, and those after one that may have
// arrived are marked as retries.
import { checkPositive, checkRetry } from '../api/input/check-arguments.ts'
import type { NodeApi, ReadOptions } from '../api/node-api.ts'
import { callTimeoutMs, timeoutMsMax } from '../api/timeouts.ts'
import { toText } from '../core/aggregate/names.ts'
import type { Clock } from '../core/clock.ts'
import { afterOpenAttempt, GlynError, isGlynError, leavesOutcomeOpen } from '../core/errors.ts'
import { type Attempt, type RetryOptions, retrying, within } from '../time/waiting.ts'

/** What a client takes from the platform that it runs on. */
export interface ClientPlatform {
  readonly clock: Pick<Clock, 'now' | 'after'>
  createCommandId(): string
}

const backoff = { backoffMsMin: 50, backoffMsMax: 1000 }

/** A hedged attempt starts after a quarter of the timeout, but not before an intercontinental call could succeed. */
const patienceMsMin = 1000
/** Queries may be slow, but commands are not. A node tries another leader after the same time. */
const commandPatienceMsMax = 2500

export interface CallOptions extends Pick<RetryOptions, 'timeoutMs' | 'signal' | 'mayRetry' | 'onRetry'> {
  /**
   * Enables hedging. A dead machine does not close its connections, so a call to it would hang until the timeout. The
   * callback runs before the second attempt, so that it can avoid the route used at or before `sinceMs`.
   */
  readonly onSilence?: ((sinceMs: number) => void) | undefined
  /**
   * If true, the second attempt replaces the first, because outcomes are stored only for retries. Otherwise the first
   * response wins. A command also reports OUTCOME_UNKNOWN instead of OVERLOADED after an unanswered attempt.
   */
  readonly isCommand?: boolean | undefined
}

export type RetryHooks = Pick<CallOptions, 'mayRetry' | 'onRetry' | 'onSilence'>

/** The signal aborts when the attempt is abandoned. */
export type Act<Result> = (attempt: Attempt, signal: AbortSignal | undefined) => Promise<Result>

/** Tries a call until it succeeds or the time is up, see `retrying` in src/time. */
export function retryCall<Result>(
  clock: ClientPlatform['clock'],
  act: Act<Result>,
  options: CallOptions,
): Promise<Result> {
  if (options.isCommand !== true) return retryOrHedge(clock, act, options, options.onRetry)
  let isOutcomeOpen = false
  const onRetry = (error: GlynError): void => {
    isOutcomeOpen ||= leavesOutcomeOpen(error)
    options.onRetry?.(error)
  }
  return retryOrHedge(clock, act, options, onRetry).catch((error: unknown) => {
    throw isOutcomeOpen ? afterOpenAttempt(error) : error
  })
}

/** Retries until the timeout or the signal ends it. */
type RetryLoop<Result> = (
  timeoutMs: number,
  signal: AbortSignal | undefined,
  isSecond?: boolean,
) => Promise<Result>

function retryOrHedge<Result>(
  clock: ClientPlatform['clock'],
  act: Act<Result>,
  options: CallOptions,
  onRetry: CallOptions['onRetry'],
): Promise<Result> {
  const { timeoutMs, signal, mayRetry, onSilence, isCommand } = options
  const loop: RetryLoop<Result> = (timeoutMs, signal, isSecond = false) =>
    retrying(attempt => act(isSecond ? { ...attempt, isRetry: true } : attempt, signal), {
      clock,
      random: Math.random,
      backoff,
      attemptMsMax: timeoutMsMax,
      timeoutMs,
      signal,
      mayRetry,
      onRetry,
    })
  const patienceMs = Math.max(
    patienceMsMin,
    Math.min(timeoutMs / 4, isCommand === true ? commandPatienceMsMax : timeoutMs),
  )
  if (onSilence === undefined || patienceMs >= timeoutMs) return loop(timeoutMs, signal)
  return hedging(clock, loop, { timeoutMs, signal, isCommand, patienceMs, onRetry, onSilence })
}

/** Hedged requests, see Dean and Barroso, The Tail at Scale (2013). */
async function hedging<Result>(
  clock: ClientPlatform['clock'],
  loop: RetryLoop<Result>,
  options: CallOptions & { readonly patienceMs: number; readonly onSilence: (sinceMs: number) => void },
): Promise<Result> {
  const { signal, timeoutMs, patienceMs } = options
  const beganMs = clock.now()
  const endings: AbortController[] = []
  const endAll = (): void => {
    for (const ending of endings) ending.abort(signal?.reason)
  }
  const begin = (isSecond: boolean): Promise<Result> => {
    const ending = new AbortController()
    endings.push(ending)
    return loop(
      isSecond ? Math.max(1, beganMs + timeoutMs - clock.now()) : timeoutMs,
      ending.signal,
      isSecond,
    )
  }
  signal?.throwIfAborted()
  signal?.addEventListener('abort', endAll)
  try {
    const first = begin(false)
    const answered = await within(
      clock,
      patienceMs,
      first.then(result => ({ result })),
    )
    if (answered !== undefined) {
      // Nothing is left to abort, and an abort creates an error with a stack.
      endings.pop()
      return answered.result
    }
    signal?.throwIfAborted()
    options.onRetry?.(new GlynError('TIMEOUT', `no response arrived within ${Math.round(patienceMs)} ms`))
    options.onSilence(beganMs)
    if (options.isCommand === true) {
      endAll()
      return await begin(true)
    }
    const second = begin(true)
    /** If one attempt times out, the other may still succeed. */
    const either = (one: Promise<Result>, other: Promise<Result>): Promise<Result> =>
      one.catch((error: unknown) => {
        if (isGlynError(error) && error.retryable) return other
        throw error
      })
    return await Promise.race([either(first, second), either(second, first)])
  } finally {
    signal?.removeEventListener('abort', endAll)
    endAll()
  }
}

/** Wraps `execute` with retries for connection and node failures. */
export function retryCommands(
  { clock, createCommandId }: ClientPlatform,
  execute: NodeApi['execute'],
  more: RetryHooks,
): NodeApi['execute'] {
  return async (type, id, command, given = {}) => {
    // The caller may change its object during the retries.
    const options = { ...given }
    const timeoutMs = checkPositive('timeoutMs', options.timeoutMs ?? callTimeoutMs)
    toText('command', command?.type)
    const retry = checkRetry(options)
    // The id is created once, so that every retry is the same command.
    const commandId = options.commandId ?? createCommandId()
    return await retryCall(
      clock,
      ({ isRetry, timeoutMs }, signal) => {
        const own = { commandId, retry: retry || isRetry, timeoutMs }
        return execute(type, id, command, Object.assign({}, options, signal && { signal }, own))
      },
      Object.assign({ timeoutMs, signal: options.signal, isCommand: true }, more),
    )
  }
}

/** Retries a read. Each attempt gets the caller's options, with the remaining time. */
export async function retryRead<Options extends ReadOptions, Result>(
  clock: ClientPlatform['clock'],
  options: Options,
  read: (options: Options) => Promise<Result>,
  more: RetryHooks,
): Promise<Result> {
  const timeoutMs = checkPositive('timeoutMs', options.timeoutMs ?? callTimeoutMs)
  return await retryCall(
    clock,
    (attempt, signal) =>
      read({ ...options, ...(signal === undefined ? {} : { signal }), timeoutMs: attempt.timeoutMs }),
    { ...more, timeoutMs, signal: options.signal },
  )
}
