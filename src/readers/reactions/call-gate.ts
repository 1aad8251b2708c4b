// Admits the calls of one handler on one node, within its concurrency and its share of the rate limit. Retries and first
// attempts take turns, so that neither can starve the other. Each kind is admitted in order of arrival.
import type { Clock } from '../../core/clock.ts'
import { Alarm } from '../../time/alarm.ts'
import { skippingClock } from '../../time/skipping-clock.ts'

/** Frees the slot of a call. Call it exactly once. */
export type Release = () => void

export interface GateRequest {
  readonly isRetry: boolean
  /** The wall-clock time after which the call must not start. */
  readonly deadlineMs?: number | undefined
  /** Call `review` after `isDropped` becomes true. */
  readonly isDropped?: (() => boolean) | undefined
  /** True for a call that is repeated after a crash. It still has its slot, so it waits only for the rate limit. */
  readonly hasSlot?: boolean
}

export interface CallGate {
  /**
   * Resolves when the call may start. Resolves with undefined, and uses up nothing, if the signal aborts first, or the
   * call expires or is dropped. The queue is bounded by the read windows of the callers.
   */
  enter(signal: AbortSignal, request: GateRequest): Promise<Release | undefined>
  /** Schedules the removal of dropped calls from the queue. */
  review(): void
  /** Returns the limit for which the next call waits, if one waits. */
  limitReached(): 'rate-limit' | 'concurrency'
}

interface Waiter extends GateRequest {
  readonly signal: AbortSignal
  readonly resolve: (release: Release | undefined) => void
}

/** Timers fire late, so the rate that went unused in this time may be made up for. */
const burstMs = 100
/** The share may change while a call waits for it. */
const recheckMs = 1000
/** The shortest time between two searches for expired calls. Each search visits all waiters. */
const searchMs = 100
/** A later deadline is approached in steps, because the wall clock may be corrected meanwhile. */
const searchMsMax = 3_600_000

export function createCallGate(init: {
  readonly clock: Clock
  /** The limits may change at any time. Both are infinite if they are not set. */
  readonly concurrency: () => number
  readonly perSecond: () => number
}): CallGate {
  const clock = skippingClock(init.clock)
  const retries = new Set<Waiter>()
  const firstAttempts = new Set<Waiter>()
  const repeats = new Set<Waiter>()
  const queueOf = ({ isRetry, hasSlot }: GateRequest): Set<Waiter> =>
    hasSlot === true ? repeats : isRetry ? retries : firstAttempts
  /** A signal gets one listener for all its waiters, because removing a listener takes linear time. */
  const watched = new WeakSet<AbortSignal>()
  const alarm = new Alarm(clock, admit)
  const recheck = new Alarm(init.clock, admit)
  const search = new Alarm(clock, dismissUnwanted)
  const bucket = { tokens: 1, atMs: clock.now() }
  let running = 0
  let isRetryDue = true

  /** Takes a token and returns 0, or returns the time until there is one. */
  function takeToken(): number {
    const perMs = init.perSecond() / 1000
    if (perMs === Number.POSITIVE_INFINITY) return 0
    const nowMs = clock.now()
    bucket.tokens = Math.min(1 + perMs * burstMs, bucket.tokens + (nowMs - bucket.atMs) * perMs)
    bucket.atMs = nowMs
    if (bucket.tokens < 1) return Math.ceil((1 - bucket.tokens) / perMs)
    bucket.tokens -= 1
    return 0
  }

  function release(): void {
    running -= 1
    admit()
  }

  function nextWaiter(): Waiter | undefined {
    const [repeat] = repeats
    if (repeat !== undefined && running >= init.concurrency()) return repeat
    const [retry] = repeat === undefined ? retries : repeats
    const [first] = firstAttempts
    return isRetryDue ? (retry ?? first) : (first ?? retry)
  }

  const isUnwanted = ({ signal, deadlineMs, isDropped }: Waiter): boolean =>
    signal.aborted || isDropped?.() === true || (deadlineMs !== undefined && clock.wallTime() > deadlineMs)

  function searchAfter(deadlineMs: number): void {
    if (deadlineMs === Number.POSITIVE_INFINITY) return
    search.within(Math.min(searchMsMax, Math.max(searchMs, deadlineMs + 1 - clock.wallTime())))
  }

  function admit(): void {
    for (let waiter = nextWaiter(); waiter !== undefined; waiter = nextWaiter()) {
      const isDismissed = isUnwanted(waiter)
      const needsSlot = waiter.hasSlot !== true
      if (!isDismissed) {
        if (needsSlot && running >= init.concurrency()) return
        const waitMs = takeToken()
        if (waitMs > 0) {
          alarm.within(waitMs)
          if (waitMs > recheckMs) recheck.within(recheckMs)
          return
        }
        if (needsSlot) running += 1
        isRetryDue = !waiter.isRetry
      }
      queueOf(waiter).delete(waiter)
      waiter.resolve(isDismissed || !needsSlot ? undefined : release)
    }
    alarm.cancel()
    recheck.cancel()
    search.cancel()
  }

  function dismissUnwanted(): void {
    let nextDeadlineMs = Number.POSITIVE_INFINITY
    for (const waiter of [...repeats, ...retries, ...firstAttempts]) {
      if (isUnwanted(waiter)) {
        queueOf(waiter).delete(waiter)
        waiter.resolve(undefined)
      } else nextDeadlineMs = Math.min(nextDeadlineMs, waiter.deadlineMs ?? nextDeadlineMs)
    }
    searchAfter(nextDeadlineMs)
    admit()
  }

  return {
    enter(signal, request) {
      if (signal.aborted) return Promise.resolve(undefined)
      if (!watched.has(signal)) signal.addEventListener('abort', dismissUnwanted, { once: true })
      watched.add(signal)
      return new Promise(resolve => {
        const waiter = { ...request, signal, resolve }
        queueOf(waiter).add(waiter)
        admit()
        if (waiter.deadlineMs !== undefined && queueOf(waiter).has(waiter)) searchAfter(waiter.deadlineMs)
      })
    },
    review: () => search.within(0),
    limitReached: () => (running >= init.concurrency() ? 'concurrency' : 'rate-limit'),
  }
}
