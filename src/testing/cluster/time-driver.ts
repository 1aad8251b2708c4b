// Decides when virtual time moves: only while a test waits for it, and never while real work is under way.
// Time therefore does not depend on the speed of the machine, and an unused cluster does not keep the process alive.
import { nextTick } from 'node:process'
import type { Cancel } from '../../core/clock.ts'
import { nativeImmediate, nativeMicrotask } from '../../time/native-timers.ts'
import type { VirtualTime } from '../simulator/world/virtual-time.ts'

export interface TimeDriver {
  /** Runs virtual time until the promise settles, and returns its result. */
  drive<Result>(promise: Promise<Result>): Promise<Result>
  /** Stops virtual time until the returned function is called. `onBlocking` runs if a caller of `drive` has to wait for that. */
  hold(onBlocking?: () => Cancel): Cancel
  /** Counts the callbacks of the real event loop. Code that one callback has started, with all its microtasks, sees one number. */
  turn(): number
  /** Whether a call of `drive` from an earlier turn is still waiting. */
  hasEarlierCaller(): boolean
  /** Rejects all pending and later calls of `drive`. */
  fail(error: unknown): void
  hasFailed(): boolean
}

interface Hold {
  readonly onBlocking: (() => Cancel) | undefined
  stopBlocking?: Cancel | undefined
}

export function createTimeDriver(time: VirtualTime): TimeDriver {
  /** The functions that reject the pending calls of `drive`, each with the turn of its call, oldest first. */
  const waiting = new Map<(error: unknown) => void, number>()
  const holds = new Set<Hold>()
  let failure: { readonly error: unknown } | undefined
  let isRunning = false
  let resume = (): void => {}
  let turns = 0
  let isInTurn = false

  function turn(): number {
    if (isInTurn) return turns
    isInTurn = true
    // A tick that a microtask schedules runs after all other microtasks.
    nativeMicrotask(() =>
      nextTick(() => {
        isInTurn = false
      }),
    )
    return ++turns
  }

  function fail(error: unknown): void {
    failure ??= { error }
    for (const reject of waiting.keys()) reject(failure.error)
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
      waiting.set(reject, turn())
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
    turn,
    hasEarlierCaller: () => (waiting.values().next().value ?? Number.POSITIVE_INFINITY) < turn(),
    fail,
    hasFailed: () => failure !== undefined,
  }
}
