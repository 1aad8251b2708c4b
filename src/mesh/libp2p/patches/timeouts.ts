// Patches libp2p's adaptive timeouts to use the monotonic clock.
import { AdaptiveTimeout, MovingAverage } from '@libp2p/utils'

type Clocked = ReturnType<AdaptiveTimeout['getTimeoutSignal']>

let isPatched = false

/**
 * `@libp2p/utils` 7.4.1 measures with the wall clock. If that clock is set back, the moving average becomes NaN
 * permanently. The connection monitor then keeps closing every connection, and the DHT answers nothing. This patch
 * applies to the whole process.
 */
export function steadyTimeouts(): void {
  if (isPatched) return
  isPatched = true
  const { push } = MovingAverage.prototype
  MovingAverage.prototype.push = function (value, time = performance.now()): void {
    push.call(this, value, time)
  }
  const { getTimeoutSignal, cleanUp } = AdaptiveTimeout.prototype
  AdaptiveTimeout.prototype.getTimeoutSignal = function (options): Clocked {
    return Object.assign(getTimeoutSignal.call(this, options), { start: performance.now() })
  }
  AdaptiveTimeout.prototype.cleanUp = function (signal): void {
    // The original method subtracts `start` from the current wall time.
    signal.start += Date.now() - performance.now()
    cleanUp.call(this, signal)
  }
}
