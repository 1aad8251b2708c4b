import { createPriorityQueue, type PriorityQueue } from '../../core/priority-queue.ts'
import type { PendingTimer } from '../reactions/checkpoint-aggregate.ts'
import type { TimerFiring } from './timer-firing.ts'

/** Removed timers leave the queues when they reach the head, or when they outnumber the live ones by this many. */
const goneMax = 1000

export interface QueuedTimer {
  readonly timer: PendingTimer
  /** Timers that are due at the same time fire in the order in which they were set. */
  readonly order: number
  /** The end of the delay by this leader's clock, counted from when it learned of the timer. */
  readonly delayedUntilMs: number
  /** False once the timer has fired, been removed or been replaced. */
  isWaiting: boolean
}

/** A moment by the wall clock and by the monotonic clock. */
export interface Instant {
  readonly wallMs: number
  readonly ms: number
}

type Slots = Pick<TimerFiring, 'requestSlot' | 'fire'>

export class TimerQueue {
  readonly process: string
  /** Timers for dates have a separate queue, because they fire only up to `caughtUpAt`. */
  readonly isDated: boolean
  /** The process has received everything that was stored at this moment. */
  caughtUpAt: Instant | undefined
  isCatchingUp = false
  readonly #byWallTime = queueBy(({ timer }) => timer.dueMs)
  readonly #byDelay = queueBy(({ delayedUntilMs }) => delayedUntilMs)
  #added = 0
  /** The number of timers that have not fired. */
  #waiting = 0
  #pending = 0

  constructor(process: string, isDated: boolean) {
    this.process = process
    this.isDated = isDated
  }

  /** The number of timers that have not been removed, including fired ones. */
  get pending(): number {
    return this.#pending
  }

  add(timer: PendingTimer, nowMs: number): QueuedTimer {
    this.#added += 1
    this.#pending += 1
    this.#waiting += 1
    const queued = { timer, order: this.#added, delayedUntilMs: nowMs + timer.delayMs, isWaiting: true }
    this.#byWallTime.push(queued)
    this.#byDelay.push(queued)
    return queued
  }

  remove(queued: QueuedTimer): void {
    this.#pending -= 1
    this.#endWait(queued)
  }

  /** Returns the time until the first timer, which may be a removed one. */
  leftMs({ wallMs, ms }: Instant): number {
    return Math.min(
      (this.#byWallTime.peek()?.timer.dueMs ?? Number.POSITIVE_INFINITY) - wallMs,
      (this.#byDelay.peek()?.delayedUntilMs ?? Number.POSITIVE_INFINITY) - ms,
    )
  }

  /** Fires the timers that are due at this moment, as long as slots are free. Returns the time until the next one. */
  fireDue({ wallMs, ms }: Instant, slots: Slots): number {
    return Math.min(
      this.#fireFrom(this.#byWallTime, ({ timer }) => timer.dueMs - wallMs, slots),
      this.#fireFrom(this.#byDelay, ({ delayedUntilMs }) => delayedUntilMs - ms, slots),
    )
  }

  #fireFrom(
    queue: PriorityQueue<QueuedTimer>,
    leftMsOf: (queued: QueuedTimer) => number,
    slots: Slots,
  ): number {
    for (let next = queue.peek(); next !== undefined; next = queue.peek()) {
      const leftMs = next.isWaiting ? leftMsOf(next) : 0
      if (leftMs > 0) return leftMs
      if (next.isWaiting && !slots.requestSlot()) break
      queue.pop()
      if (!next.isWaiting) continue
      this.#endWait(next)
      void slots.fire(next.timer)
    }
    return Number.POSITIVE_INFINITY
  }

  #endWait(queued: QueuedTimer): void {
    if (!queued.isWaiting) return
    queued.isWaiting = false
    this.#waiting -= 1
    for (const queue of [this.#byWallTime, this.#byDelay])
      if (queue.size > 2 * this.#waiting + goneMax) queue.keep(({ isWaiting }) => isWaiting)
  }
}

const queueBy = (timeOf: (queued: QueuedTimer) => number): PriorityQueue<QueuedTimer> =>
  createPriorityQueue((a, b) => timeOf(a) < timeOf(b) || (timeOf(a) === timeOf(b) && a.order < b.order))
