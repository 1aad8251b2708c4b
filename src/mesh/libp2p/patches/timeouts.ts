// Patches libp2p's adaptive timeouts to use the monotonic clock.
import { AdaptiveTimeout, MovingAverage } from '@libp2p/utils'
import { internalsOf } from './internals.ts'

type Clocked = ReturnType<AdaptiveTimeout['getTimeoutSignal']>

const patched = new WeakSet<object>()

/**
 * `@libp2p/utils` 7.4.9 measures with the wall clock. If that clock is set back, the moving average becomes NaN
 * permanently. The connection monitor then keeps closing every connection, and the DHT answers nothing. This patch
 * applies to all users of one copy of the package.
 */
export function steadyTimeouts(utils = { AdaptiveTimeout, MovingAverage }): void {
  if (patched.has(utils.AdaptiveTimeout)) return
  const averages = utils.MovingAverage.prototype
  const timeouts = utils.AdaptiveTimeout.prototype
  internalsOf('MovingAverage of @libp2p/utils', averages, { push: 'function' })
  internalsOf('AdaptiveTimeout of @libp2p/utils', timeouts, {
    getTimeoutSignal: 'function',
    cleanUp: 'function',
  })
  const signal = new utils.AdaptiveTimeout().getTimeoutSignal()
  internalsOf('a timeout signal of @libp2p/utils', signal, { start: 'number', clear: 'function' })
  signal.clear()
  patched.add(utils.AdaptiveTimeout)
  // A version that has its own monotonic clock needs no patch, and this one would distort its measurements.
  if (Math.abs(signal.start - performance.now()) < Math.abs(signal.start - Date.now())) return
  const { push } = averages
  averages.push = function (value, time = performance.now()): void {
    push.call(this, value, time)
  }
  const { getTimeoutSignal, cleanUp } = timeouts
  timeouts.getTimeoutSignal = function (options): Clocked {
    return Object.assign(getTimeoutSignal.call(this, options), { start: performance.now() })
  }
  timeouts.cleanUp = function (signal): void {
    // The original method subtracts `start` from the current wall time.
    signal.start += Date.now() - performance.now()
    cleanUp.call(this, signal)
  }
}
