// The timers for all deadlines of user code. They count elapsed time minus pauses, so that neither a paused process nor a
// breakpoint is blamed on the code. The deadlines of callers, leases and the application's timers use the clock itself.
import type { Cancel, Clock } from '../core/clock.ts'
import { activeTime } from './active-time.ts'
import { realTimers, type Timers } from './waiting.ts'

/** A timer and the active time round differently. */
const toleranceMs = 5
/** How often a deadline is checked at most while a pause lasts. */
const checkMsMin = 50

/** Returns the clock itself if it has no pauses, as on virtual time. */
export function codeDeadlines(clock: Pick<Clock, 'after' | 'activeTime'>): Timers {
  const { activeTime: now } = clock
  if (now === undefined) return clock
  return {
    after(delayMs, action) {
      const untilMs = now() + delayMs
      let cancel: Cancel = clock.after(delayMs, function check() {
        const leftMs = untilMs - now()
        if (leftMs <= toleranceMs) action()
        else cancel = clock.after(Math.max(leftMs, checkMsMin), check)
      })
      return () => cancel()
    },
  }
}

/** For threads and tools that never run in the simulator. */
export const realCodeDeadlines = codeDeadlines({ after: realTimers.after, activeTime })
