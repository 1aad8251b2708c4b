// Time slices for subscriptions on the main thread. Readers that always want more would monopolize it, so that leaderships
// are lost and commands wait for seconds. All readers therefore share one short slice, and then yield.

import type { Clock } from '../core/clock.ts'
import type { ReadBudget } from '../time/read-budget.ts'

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
  /** For a reader that is far behind. It waits for the node's read budget instead, and then begins a slice. */
  nextOldPage(): Promise<void>
}

/** `isBusy` returns whether commands are in flight. Without a budget, old pages use the slices too. */
export function createTurns(clock: Clock, isBusy: () => boolean = () => false, budget?: ReadBudget): Turns {
  let beganMs = clock.now()
  let next: Promise<void> | undefined
  const turns: Turns = {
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
    async nextOldPage() {
      if (budget === undefined) return turns.isOver() ? await turns.next() : undefined
      await budget.nextPage('background')
      beganMs = clock.now()
    },
  }
  return turns
}
