// Tracks why a query must not start another batch, and the callers that wait for the current batch to finish.
import type { ToRunner } from '../runner-messages.ts'

export type HoldReason = 'pause' | 'swap'

export interface QueryHoldsInit {
  /** Whether the thread is running. If it is not, there is nothing to hold until it opens. */
  isOpen(): boolean
  post(message: ToRunner): void
}

export interface QueryHolds {
  has(why: HoldReason): boolean
  isHeld(): boolean
  /** Resolves when no batch is in progress. */
  hold(why: HoldReason): Promise<void>
  /** Returns whether the query resumes processing batches. */
  release(why: HoldReason): boolean
  /** Removes the reason without notifying the thread. Batches resume once the thread has reopened a read model. */
  drop(why: HoldReason): void
  /** Resolves the waiting callers, because the thread has confirmed the hold or has exited. */
  settle(): void
}

export function createQueryHolds(init: QueryHoldsInit): QueryHolds {
  const reasons = new Set<HoldReason>()
  let waiting: (() => void)[] = []
  const settle = (): void => {
    const settled = waiting
    waiting = []
    for (const resolve of settled) resolve()
  }
  return {
    has: why => reasons.has(why),
    isHeld: () => reasons.size > 0,
    hold(why) {
      reasons.add(why)
      if (!init.isOpen()) return Promise.resolve()
      init.post({ type: 'hold' })
      return new Promise(resolve => waiting.push(resolve))
    },
    release(why) {
      if (!reasons.delete(why) || reasons.size > 0 || !init.isOpen()) return false
      init.post({ type: 'release' })
      // If the thread has not reached the hold yet, it will never confirm it.
      settle()
      return true
    },
    drop: why => void reasons.delete(why),
    settle,
  }
}
