// Time that passes only when nothing is left to do: events in the order of their times, and of their making.
import type { Cancel } from '../../core/clock.ts'
import { createPriorityQueue } from '../../core/priority-queue.ts'
import { nativeImmediate } from '../../time/native-timers.ts'

export interface VirtualTime {
  /** Milliseconds since the simulation began. */
  now(): number
  after(delayMs: number, action: () => void): Cancel
  /** The calendar of everyone is turned on by so much, while `now` stays: what waits for a date need not be simulated. */
  turnCalendar(ms: number): void
  /** By how much it was turned so far. */
  turnedMs(): number
  /**
   * Runs events until `isOver` says so, asked before each one, or none is left, or one throws. Between two events every
   * promise that can go on has gone on. Resolves with whether it was over.
   */
  run(isOver: () => boolean): Promise<boolean>
  /** Events run so far. */
  count(): number
}

interface Timed {
  readonly atMs: number
  readonly order: number
  /** Null: cancelled. */
  action: (() => void) | null
}

/** Macrotasks that wait at a time: Node runs them in one turn of its loop, and drains the promises after each. */
const stepsAhead = 64

export function createVirtualTime(): VirtualTime {
  const queue = createPriorityQueue(isBefore)
  let nowMs = 0
  let made = 0
  let done = 0
  let turnedMs = 0

  /** False when there is none. */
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
