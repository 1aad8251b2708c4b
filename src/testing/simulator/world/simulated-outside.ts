// The time and the randomness of a fake provider. It outlives a cluster, so that it can remember the calls that were made
// before a restore.
import { GlynError } from '../../../core/errors.ts'
import type { Dice } from './seeded-random.ts'
import { firstWallTimeMs } from './simulated-node.ts'
import type { VirtualTime } from './virtual-time.ts'

/** What the fake of an outside service uses instead of real time and randomness. */
export interface SimulatedOutside {
  /** A random number generator that is derived from the seed. */
  readonly dice: Dice
  /** True once the faults of the current cluster have ended. Every event must then get its result. */
  readonly isHealed: boolean
  /** Waits in virtual time. */
  pause(this: void, ms: number): Promise<void>
  /**
   * Returns the true time. The clocks of the nodes differ from it by a minute or more. It jumps when the simulator skips
   * to a timer or to the end of `giveUpAfter`, and when a restored cluster starts.
   */
  now(this: void): Date
  /** Asserts a condition. If it is false, the run fails with this text. */
  expect(this: void, claim: boolean, text: string): void
}

/** The run of one cluster. */
export interface OutsideRun {
  readonly time: VirtualTime
  readonly isHealed: () => boolean
  readonly violated: (text: string) => void
}

/** `connect` is called at the start of each cluster. */
export function createSimulatedOutside(dice: Dice): {
  readonly outside: SimulatedOutside
  readonly connect: (run: OutsideRun) => void
} {
  let current: OutsideRun | undefined

  function running(call: string): OutsideRun {
    if (current !== undefined) return current
    const text = `simulate: outside.${call} was called before the cluster started; call it from a handler or an activity`
    throw new GlynError('INVALID_ARGUMENT', text)
  }

  return {
    connect(run) {
      current = run
    },
    outside: {
      dice,
      get isHealed() {
        return current?.isHealed() === true
      },
      pause(ms) {
        const { time } = running('pause')
        return new Promise(resolve => time.after(ms, resolve))
      },
      now: () => new Date(current === undefined ? firstWallTimeMs : trueTimeMs(current.time)),
      expect(claim, text) {
        if (!claim) running('expect').violated(text)
      },
    },
  }
}

export const trueTimeMs = (time: VirtualTime): number => firstWallTimeMs + time.turnedMs() + time.now()
