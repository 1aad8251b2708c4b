// Limits how many plugin threads start at once. A thread keeps a core busy while it loads its code, and a query's
// thread until it has caught up. If many started together, all would miss their deadlines.
import { availableParallelism } from 'node:os'
import type { Cancel } from '../core/clock.ts'
import type { Timers } from '../time/waiting.ts'

/** A turn ends after this time, so that a looping module or a long history does not block the next start. */
const turnMsMax = 3000

export interface StartTurns {
  /** Calls `start` as soon as a turn is free. Returns a function that ends the turn, or cancels the wait for it. */
  take(timers: Timers, start: () => void): Cancel
}

/** `startsMax` is the number of concurrent starts. */
export function createStartTurns(startsMax: number): StartTurns {
  const waiting = new Set<() => void>()
  let starting = 0

  const beginNext = (): void => {
    for (const begin of waiting) {
      if (starting >= startsMax) return
      waiting.delete(begin)
      begin()
    }
  }

  return {
    take(timers, start) {
      let isOver = false
      let stopTimer: Cancel | undefined
      const begin = (): void => {
        starting += 1
        stopTimer = timers.after(turnMsMax, end)
        start()
      }
      const end = (): void => {
        if (isOver) return
        isOver = true
        waiting.delete(begin)
        if (stopTimer === undefined) return
        stopTimer()
        starting -= 1
        beginNext()
      }
      waiting.add(begin)
      beginNext()
      return end
    },
  }
}

/** Allows one start per core, shared by all nodes in this process. */
export const startTurns: StartTurns = createStartTurns(availableParallelism())

/** A plugin that moves to another thread was already serving, so it does not wait behind those that start for the first time. */
export const moveTurns: StartTurns = createStartTurns(8)
