import { createPriorityQueue, type PriorityQueue } from '../../core/priority-queue.ts'
import type { PendingTimer } from '../reactions/checkpoint/checkpoint-aggregate.ts'
import type { Obstacle } from './process-progress.ts'
import type { TimerFiring } from './timer-firing.ts'

/** Removed timers leave the queues when they reach the head, or when they outnumber the live ones by this many. */
const goneMax = 1000

export interface QueuedTimer {
  readonly timer: PendingTimer
  /** Timers that are due at the same time fire in the order in which they were set. */
  readonly order: number
  /** The end of the delay by this leader's clock, counted from when it learned of the timer. */
  readonly delayedUntilMs: number
  /** False once the timer has fired, or has been held, removed or replaced. */
  isWaiting: boolean
}

/** A moment by the wall clock and by the monotonic clock. */
export interface Instant {
  readonly wallMs: number
  readonly ms: number
}

/** The index that an instance has yet to reach in each partition. */
export type Targets = ReadonlyMap<number, number>

/** A due timer whose instance has not received all earlier events. */
export interface HeldTimer {
  readonly targets: Targets
  readonly sinceMs: number
}

type Slots = Pick<TimerFiring, 'requestSlot' | 'fire'>

/** What the barrier knows about single instances. */
export interface InstanceBarrier {
  /** Returns what the instance lacked when its process passed the barrier, or undefined if it lacked nothing. */
  targetsOf(instance: string): Targets | undefined
  /** Returns why the instance has not reached its targets, or undefined if it has. */
  obstacleOf(instance: string, targets: Targets): Obstacle | undefined
}

export class TimerQueue {
  readonly #byWallTime = queueBy(({ timer }) => timer.dueMs)
  readonly #byDelay = queueBy(({ delayedUntilMs }) => delayedUntilMs)
  /** By instance, in the order in which they became due. */
  readonly #held = new Map<string, Map<QueuedTimer, HeldTimer>>()
  #lastHeldMs = 0
  #added = 0
  /** The number of timers that have not fired. */
  #waiting = 0
  #pending = 0

  /** The number of timers that have not been removed, including fired ones. */
  get pending(): number {
    return this.#pending
  }

  get held(): ReadonlyMap<string, ReadonlyMap<QueuedTimer, HeldTimer>> {
    return this.#held
  }

  /** When a timer was last held, or undefined if none is. */
  get lastHeldMs(): number | undefined {
    return this.#held.size === 0 ? undefined : this.#lastHeldMs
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
    this.#endHold(queued)
  }

  /** Returns the time until the first timer that has not fired, been held or been removed. */
  leftMs({ wallMs, ms }: Instant): number {
    return Math.min(
      (firstWaiting(this.#byWallTime)?.timer.dueMs ?? Number.POSITIVE_INFINITY) - wallMs,
      (firstWaiting(this.#byDelay)?.delayedUntilMs ?? Number.POSITIVE_INFINITY) - ms,
    )
  }

  /** Fires the timers that were due at this moment, as long as slots are free, and holds those of instances that are behind. */
  fireDue({ wallMs, ms }: Instant, slots: Slots, barrier: InstanceBarrier): void {
    const fireFrom = (queue: PriorityQueue<QueuedTimer>, isDue: (queued: QueuedTimer) => boolean): void => {
      for (let next = firstWaiting(queue); next !== undefined; next = firstWaiting(queue)) {
        if (!isDue(next) || !slots.requestSlot()) return
        this.#endWait(next)
        const targets = barrier.targetsOf(next.timer.instance)
        if (targets === undefined) void slots.fire(next.timer)
        else this.#hold(next, { targets, sinceMs: ms })
      }
    }
    for (const [instance, timers] of this.#held)
      for (const [queued, { targets }] of timers) {
        if (barrier.obstacleOf(instance, targets) !== undefined || !slots.requestSlot()) break
        this.#endHold(queued)
        void slots.fire(queued.timer)
      }
    fireFrom(this.#byWallTime, ({ timer }) => timer.dueMs <= wallMs)
    fireFrom(this.#byDelay, ({ delayedUntilMs }) => delayedUntilMs <= ms)
  }

  #hold(queued: QueuedTimer, held: HeldTimer): void {
    const { instance } = queued.timer
    this.#held.set(instance, (this.#held.get(instance) ?? new Map()).set(queued, held))
    this.#lastHeldMs = held.sinceMs
  }

  #endHold(queued: QueuedTimer): void {
    const timers = this.#held.get(queued.timer.instance)
    if (timers?.delete(queued) === true && timers.size === 0) this.#held.delete(queued.timer.instance)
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
