// Lets periodic work share timers. An idle node has dozens of polls, and waking the thread costs more than most of them do.
import { AsyncResource } from 'node:async_hooks'
import type { Cadence, Cancel, Clock } from '../core/clock.ts'

/** A poll joins the first beat that divides its interval, so that its rate stays the same. */
const fastBeatMs = 100
const slowBeatMs = 250

interface Waiting {
  readonly dueMs: number
  readonly action: () => void
  /** Like a timer, an action runs in the async context of its caller. */
  readonly scope: AsyncResource
}

/** Returns an `after` that honours the cadence. `onFastBeat` runs before the actions of that beat. */
export function shareBeats(clock: Pick<Clock, 'now' | 'after'>, onFastBeat: () => void): Clock['after'] {
  const beats = [createBeat(clock, fastBeatMs, onFastBeat), createBeat(clock, slowBeatMs)]
  return (delayMs, action, cadence) => {
    const beat = cadence && beats.find(one => one.accepts(delayMs, cadence))
    return beat === undefined ? clock.after(delayMs, action) : beat.after(delayMs, action, cadence)
  }
}

interface Beat extends Pick<Clock, 'after'> {
  accepts(delayMs: number, cadence: Cadence): boolean
}

/** Each beat is timed from the previous one, so a late beat is never followed by an early one. */
function createBeat(clock: Pick<Clock, 'now' | 'after'>, everyMs: number, onBeat?: () => void): Beat {
  const waiting = new Set<Waiting>()
  /** Set while anything waits. */
  let cancelTimer: Cancel | undefined
  /** Set while a beat runs. Its actions count their next delay from it, or a slow action would cost the others a beat. */
  let beganMs: number | undefined
  let lastTick: Waiting | undefined

  function run(): void {
    cancelTimer = clock.after(everyMs, run)
    beganMs = clock.now()
    try {
      onBeat?.()
      for (const one of waiting) {
        if (one.dueMs > beganMs + everyMs / 2) continue
        waiting.delete(one)
        one.scope.runInAsyncScope(one.action)
      }
    } finally {
      beganMs = undefined
      stopIfUnused()
    }
  }

  function stopIfUnused(): void {
    if (waiting.size > 0) return
    cancelTimer?.()
    cancelTimer = undefined
  }

  return {
    accepts: (delayMs, cadence) =>
      cadence === 'poll'
        ? delayMs > 0 && delayMs % everyMs === 0
        : delayMs === everyMs && (lastTick === undefined || !waiting.has(lastTick)),
    after(delayMs, action, cadence) {
      const one = { dueMs: (beganMs ?? clock.now()) + delayMs, action, scope: new AsyncResource('GlynBeat') }
      waiting.add(one)
      if (cadence === 'tick') lastTick = one
      cancelTimer ??= clock.after(everyMs, run)
      return () => {
        waiting.delete(one)
        stopIfUnused()
      }
    },
  }
}
