// Virtual time, which advances only when no work is left. Events run in order of their due time, and then in order of
// creation.
import type { Cancel } from '../../../core/clock.ts'
import { createPriorityQueue } from '../../../core/priority-queue.ts'
import { nativeImmediate } from '../../../time/native-timers.ts'

export interface VirtualTime {
  /** Returns the milliseconds since the start of the simulation. */
  now(): number
  after(delayMs: number, action: () => void): Cancel
  /**
   * Moves all wall clocks forward without changing `now`, so that a distant date is reached without simulating the
   * wait.
   */
  turnCalendar(ms: number): void
  /** Returns the total by which the wall clocks were moved. */
  turnedMs(): number
  /**
   * Runs events until `isOver` returns true, no event is left, or one throws. `isOver` is called before each event, and
   * all microtasks run between two events. Resolves with true if `isOver` ended the run.
   */
  run(isOver: () => boolean): Promise<boolean>
  /** Returns the number of events that have run. */
  count(): number
}

interface Timed {
  readonly atMs: number
  readonly order: number
  /** Null if the event was cancelled. */
  action: (() => void) | null
}

/**
 * The number of macrotasks that are queued at once. Node.js runs them in one loop iteration, and drains the microtasks
 * after each.
 */
const stepsAhead = 64

export function createVirtualTime(): VirtualTime {
  const queue = createPriorityQueue(isBefore)
  let nowMs = 0
  let made = 0
  let done = 0
  let turnedMs = 0

  /** Returns false if no event is left. */
  function runNext(): boolean {
    let next = queue.pop()
    while (next !== undefined && next.action === null) next = queue.pop()
    if (next === undefined) return false
    const { action } = next
    next.action = null
    nowMs = next.atMs
    done += 1
    action?.()
    return true
  }

  return {
    now: () => nowMs,
    after(delayMs, action) {
      const timed: Timed = { atMs: nowMs + Math.max(0, delayMs), order: made, action }
      made += 1
      queue.push(timed)
      return () => {
        timed.action = null
      }
    },
    turnCalendar(ms) {
      turnedMs += ms
    },
    turnedMs: () => turnedMs,
    run: isOver =>
      new Promise<boolean>((resolve, reject) => {
        let isDone = false
        const step = (): void => {
          if (isDone) return
          let next: 'more' | 'none' | 'over'
          try {
            next = isOver() ? 'over' : runNext() ? 'more' : 'none'
          } catch (error) {
            isDone = true
            reject(error)
            return
          }
          if (next === 'more') {
            nativeImmediate(step)
            return
          }
          isDone = true
          resolve(next === 'over')
        }
        for (let ahead = 0; ahead < stepsAhead; ahead += 1) nativeImmediate(step)
      }),
    count: () => done,
  }
}

const isBefore = (a: Timed, b: Timed): boolean => a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order)
