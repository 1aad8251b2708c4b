// Reports to the test cluster when a `node.consume` loop has work. A consumer is a client, so the node itself does not
// know.
import type { Clock, Sleeper } from '../../core/clock.ts'
import { retryDelayMs } from '../../readers/blame.ts'

/** A waiting consumer receives a new event within this time. */
const deliveryMsMax = 250

export interface ConsumerActivity extends Sleeper {
  /** Runs one call of the consumer's function. */
  track(attempt: number, call: () => Promise<void>): Promise<void>
}

/** `position` changes whenever an event is committed. */
export function createConsumerActivity(clock: Clock, position: () => string): ConsumerActivity {
  let seen: string | undefined
  let busyUntilMs = 0
  const stayBusy = (ms: number): void => {
    busyUntilMs = Math.max(busyUntilMs, clock.now() + ms + deliveryMsMax)
  }
  return {
    async track(attempt, call) {
      try {
        await call()
        stayBusy(0)
      } catch (error) {
        stayBusy(retryDelayMs(attempt))
        throw error
      }
    },
    isBusy() {
      const now = position()
      if (now !== seen) stayBusy(0)
      seen = now
      return clock.now() < busyUntilMs
    },
    dueInMs: () => Number.POSITIVE_INFINITY,
    wake() {},
  }
}
