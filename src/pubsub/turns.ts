// Time slices for readers on the main thread. Readers that always want more would monopolize it, so that leaderships
// are lost and commands wait for seconds. All readers therefore share one short slice, and then yield.
import type { Clock } from '../core/clock.ts'

const turnMsMax = 0.5
/**
 * The pause between slices while commands are in flight. A command needs several event loop turns, and no reader should
 * delay them.
 */
const pauseMs = 4

export interface Turns {
  isOver(): boolean
  /** Resolves after other work has had its turn. Waiters resume in the order in which they arrived. */
  next(): Promise<void>
}

/** `isBusy` returns whether commands are in flight. */
export function createTurns(clock: Clock, isBusy: () => boolean = () => false): Turns {
  let beganMs = clock.now()
  let next: Promise<void> | undefined
  return {
    isOver: () => clock.now() - beganMs >= turnMsMax,
    next() {
      next ??= new Promise(resolve => {
        const begin = (): void => {
          next = undefined
          beganMs = clock.now()
          resolve()
        }
        if (isBusy()) clock.after(pauseMs, begin)
        else clock.soon(begin)
      })
      return next
    },
  }
}
