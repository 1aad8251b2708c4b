// Waits for the end of an instance with a series of short requests, so that the wait outlasts the node that serves it.
import { refuseField } from '../api/input/check-arguments.ts'
import type { ProcessesApi, WaitForEndOptions } from '../api/readers/processes-api.ts'
import { timeoutMsMax } from '../api/timeouts.ts'
import { type GlynError, hasCode, isGlynError } from '../core/errors.ts'
import { type ClientPlatform, retryRead } from './retry-policy.ts'

/** A dead machine does not close its connections, so only a request without a response in time reveals it. */
const requestMs = 5000

/** A node says from which step the wait continues, so that the next request misses no end of an instance that restarts. */
const continuationOf = (error: unknown): number | undefined =>
  isGlynError(error) ? (error.details as WaitForEndOptions | undefined)?.fromSequence : undefined

/** Whether a healthy node has answered `waitForEnd` with a timeout. */
export const hasNotEnded = (error: unknown): boolean =>
  hasCode(error, 'TIMEOUT') && continuationOf(error) !== undefined

export function retryWaitForEnd(
  clock: ClientPlatform['clock'],
  waitForEnd: ProcessesApi['waitForEnd'],
  mayRetry: (error: GlynError) => boolean,
): ProcessesApi['waitForEnd'] {
  return async (name, id, options = {}) => {
    if ((options.timeoutMs ?? 0) > timeoutMsMax)
      refuseField(id, 'timeoutMs', options.timeoutMs, `up to ${timeoutMsMax}`)
    let continued: WaitForEndOptions = {}
    async function waitOnOneNode({ timeoutMs = requestMs, ...own }: WaitForEndOptions) {
      for (const untilMs = clock.now() + timeoutMs; ;) {
        const leftMs = Math.max(1, Math.ceil(untilMs - clock.now()))
        const isLast = leftMs < 1.5 * requestMs
        try {
          return await waitForEnd(name, id, { ...own, ...continued, timeoutMs: isLast ? leftMs : requestMs })
        } catch (error) {
          const fromSequence = continuationOf(error)
          if (fromSequence !== undefined) continued = { fromSequence }
          if (isLast || !hasNotEnded(error)) throw error
        }
      }
    }
    return await retryRead(clock, options, waitOnOneNode, {
      mayRetry: error => mayRetry(error) && !hasNotEnded(error),
    })
  }
}
