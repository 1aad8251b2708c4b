// Admits the calls of one handler on one node, within its concurrency and its share of the rate limit. `tenant-turns.ts`
// decides which call is next.
import type { Clock } from '../../../core/clock.ts'
import { Alarm } from '../../../time/alarm.ts'
import { skippingClock } from '../../../time/skipping-clock.ts'
import { TenantTurns } from '../backlogs/tenant-turns.ts'

/** Frees the slot of a call. Call it exactly once. */
export type Release = () => void

export interface GateRequest {
  /** All calls without a tenant share one turn. */
  readonly tenant?: string | undefined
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
  /** Returns the tenant whose calls occupy all slots while another tenant waits. */
  slotHolder(): string | undefined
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
  const turns = new TenantTurns<Waiter>()
  const repeats = new Set<Waiter>()
  /** A signal gets one listener for all its waiters, because removing a listener takes linear time. */
  const watched = new WeakSet<AbortSignal>()
  const alarm = new Alarm(clock, admit)
  const recheck = new Alarm(init.clock, admit)
  const search = new Alarm(clock, dismissUnwanted)
  const bucket = { tokens: 1, atMs: clock.now() }
  let last: GateRequest | undefined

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

  const freeSlots = (): number => init.concurrency() - turns.running

  function release(waiter: Waiter): void {
    turns.ended(waiter)
    admit()
  }

  /** Repeated calls take the turns of retries. */
  function nextWaiter(): Waiter | undefined {
    const [repeat] = repeats
    if (repeat !== undefined && (last?.isRetry !== true || freeSlots() <= 0)) return repeat
    return (
      turns.next({
        isLastSlot: freeSlots() === 1,
        isFirstDue: repeat !== undefined || last?.hasSlot === true,
      }) ?? repeat
    )
  }

  function remove(waiter: Waiter): void {
    if (!repeats.delete(waiter)) turns.remove(waiter)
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
        if (needsSlot && freeSlots() <= 0) return
        const waitMs = takeToken()
        if (waitMs > 0) {
          alarm.within(waitMs)
          if (waitMs > recheckMs) recheck.within(recheckMs)
          return
        }
        if (needsSlot) turns.started(waiter)
        last = waiter
      }
      remove(waiter)
      waiter.resolve(isDismissed || !needsSlot ? undefined : release.bind(undefined, waiter))
    }
    alarm.cancel()
    recheck.cancel()
    search.cancel()
  }

  function dismissUnwanted(): void {
    let nextDeadlineMs = Number.POSITIVE_INFINITY
    for (const waiter of [...repeats, ...turns.waiting]) {
      if (isUnwanted(waiter)) {
        remove(waiter)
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
        const queue = request.hasSlot === true ? repeats.add(waiter) : turns.add(waiter)
        admit()
        if (waiter.deadlineMs !== undefined && queue.has(waiter)) searchAfter(waiter.deadlineMs)
      })
    },
    review: () => search.within(0),
    limitReached: () => (freeSlots() <= 0 ? 'concurrency' : 'rate-limit'),
    slotHolder: () => (freeSlots() <= 0 ? turns.onlyRunning : undefined),
  }
}
