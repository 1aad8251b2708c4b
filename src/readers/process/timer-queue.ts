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
  readonly #byWallTime = queueBy(({ timer }) => timer.dueMs)
  readonly #byDelay = queueBy(({ delayedUntilMs }) => delayedUntilMs)
  #added = 0
  /** The number of timers that have not fired. */
  #waiting = 0
  #pending = 0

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

  /** Returns the time until the first timer that has neither fired nor been removed. */
  leftMs({ wallMs, ms }: Instant): number {
    return Math.min(
      (firstWaiting(this.#byWallTime)?.timer.dueMs ?? Number.POSITIVE_INFINITY) - wallMs,
      (firstWaiting(this.#byDelay)?.delayedUntilMs ?? Number.POSITIVE_INFINITY) - ms,
    )
  }

  /** Fires the timers that were due at this moment, as long as slots are free. */
  fireDue({ wallMs, ms }: Instant, slots: Slots): void {
    this.#fireFrom(this.#byWallTime, ({ timer }) => timer.dueMs <= wallMs, slots)
    this.#fireFrom(this.#byDelay, ({ delayedUntilMs }) => delayedUntilMs <= ms, slots)
  }

  #fireFrom(queue: PriorityQueue<QueuedTimer>, isDue: (queued: QueuedTimer) => boolean, slots: Slots): void {
    for (let next = firstWaiting(queue); next !== undefined; next = firstWaiting(queue)) {
      if (!isDue(next) || !slots.requestSlot()) return
      this.#endWait(next)
      void slots.fire(next.timer)
    }
  }

  #endWait(queued: QueuedTimer): void {
    if (!queued.isWaiting) return
    queued.isWaiting = false
    this.#waiting -= 1
    for (const queue of [this.#byWallTime, this.#byDelay])
      if (queue.size > 2 * this.#waiting + goneMax) queue.keep(({ isWaiting }) => isWaiting)
  }
}

function firstWaiting(queue: PriorityQueue<QueuedTimer>): QueuedTimer | undefined {
  while (queue.peek()?.isWaiting === false) queue.pop()
  return queue.peek()
}

const queueBy = (timeOf: (queued: QueuedTimer) => number): PriorityQueue<QueuedTimer> =>
  createPriorityQueue((a, b) => timeOf(a) < timeOf(b) || (timeOf(a) === timeOf(b) && a.order < b.order))
