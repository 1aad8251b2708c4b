// Periodic work of the cluster, which is assembled first and started later.
import type { Cancel } from '../core/clock.ts'
import { faultOf } from '../core/failures/faults.ts'
import type { Log } from '../core/log.ts'
import { repeat, type Timers } from '../time/waiting.ts'

export interface Poller {
  start(): void
  stop(): void
}

/** Like {@link repeat}, but it waits for `start`. */
export function createPoller(timers: Timers, everyMs: number, poll: () => Promise<void> | void): Poller {
  let stop: Cancel = () => {}
  return {
    start() {
      stop = repeat(timers, everyMs, poll)
    },
    stop: () => stop(),
  }
}

/** Returns an error handler for a poll, which logs the failure as a warning. */
export function warnOfFailure(log: Log, message: string): (error: unknown) => void {
  return error => log.warn({ error: String(error), fault: faultOf(error) }, message)
}
