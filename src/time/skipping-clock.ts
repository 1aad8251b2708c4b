// A view of a clock for waits that users set, such as a timeout or a rate limit. The time that a test cluster skips counts
// for its timers, and no skip passes one of them.
import { type Cancel, type Clock, runningTime } from '../core/clock.ts'

/** Returns the clock itself if it never skips, as in production. */
export function skippingClock(clock: Clock): Clock {
  const { skips } = clock
  if (skips === undefined) return clock
  return {
    now: () => runningTime(clock),
    wallTime: () => clock.wallTime(),
    soon: action => clock.soon(action),
    after(delayMs, action) {
      const untilMs = runningTime(clock) + delayMs
      const leftMs = (): number => untilMs - runningTime(clock)
      let armed: { readonly skippedMs: number; readonly cancel: Cancel } | undefined
      let isOver = false
      const arm = (): void => {
        // A sleeper that was woken before this one may have cancelled it.
        if (isOver || armed?.skippedMs === skips.totalMs()) return
        armed?.cancel()
        armed = { skippedMs: skips.totalMs(), cancel: clock.after(Math.max(0, leftMs()), fire) }
      }
      const unregister = skips.register({
        isBusy: () => leftMs() <= 0,
        dueInMs: () => Math.max(1, leftMs()),
        wake: arm,
      })
      function cancel(): void {
        isOver = true
        unregister()
        armed?.cancel()
      }
      function fire(): void {
        cancel()
        action()
      }
      arm()
      return cancel
    },
  }
}
