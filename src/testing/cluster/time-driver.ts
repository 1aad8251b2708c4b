// Decides when virtual time moves: only while a test waits for it, and never while real work is under way.
// Time therefore does not depend on the speed of the machine, and an unused cluster does not keep the process alive.
import type { Cancel } from '../../core/clock.ts'
import { nativeImmediate } from '../../time/native-timers.ts'
import type { VirtualTime } from '../simulator/virtual-time.ts'

export interface TimeDriver {
  /** Runs virtual time until the promise settles, and returns its result. */
  drive<Result>(promise: Promise<Result>): Promise<Result>
  /** Stops virtual time until the returned function is called. `onBlocking` runs if a caller of `drive` has to wait for that. */
  hold(onBlocking?: () => Cancel): Cancel
  /** Rejects all pending and later calls of `drive`. */
  fail(error: unknown): void
  hasFailed(): boolean
}

interface Hold {
  readonly onBlocking: (() => Cancel) | undefined
  stopBlocking?: Cancel | undefined
}

export function createTimeDriver(time: VirtualTime): TimeDriver {
  /** The functions that reject the pending calls of `drive`. */
  const waiting = new Set<(error: unknown) => void>()
  const holds = new Set<Hold>()
  let failure: { readonly error: unknown } | undefined
  let isRunning = false
  let resume = (): void => {}

  function fail(error: unknown): void {
    failure ??= { error }
    for (const reject of waiting) reject(failure.error)
  }

  async function run(): Promise<void> {
    isRunning = true
    while (waiting.size > 0) {
      const isStopped = await time.run(() => waiting.size === 0 || holds.size > 0)
      if (waiting.size === 0 || (isStopped && holds.size === 0)) continue
      for (const hold of holds) hold.stopBlocking ??= hold.onBlocking?.()
      await new Promise<void>(resolve => {
        resume = resolve
        // No event is left, but real work that holds nothing may still schedule one.
        if (holds.size === 0) nativeImmediate(resolve)
      })
    }
    isRunning = false
  }

  return {
    drive<Result>(promise: Promise<Result>): Promise<Result> {
      const { promise: result, resolve, reject } = Promise.withResolvers<Result>()
      promise.then(resolve, reject)
      if (failure !== undefined) return Promise.race([Promise.reject(failure.error), result])
      waiting.add(reject)
      if (isRunning) resume()
      else run().catch(fail)
      return result.finally(() => {
        waiting.delete(reject)
        resume()
      })
    },
    hold(onBlocking) {
      const hold: Hold = { onBlocking }
      holds.add(hold)
      resume()
      return () => {
        holds.delete(hold)
        hold.stopBlocking?.()
        resume()
      }
    },
    fail,
    hasFailed: () => failure !== undefined,
  }
}
