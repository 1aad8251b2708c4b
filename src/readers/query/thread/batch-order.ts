// The strategy by which a runner chooses its next batches. `merged-order.ts` implements the causal and the global order,
// and `turn-order.ts` implements `order: 'partition'`.
import type { Batch } from './batch.ts'
import type { ReadModel } from './read-model/read-model.ts'

export interface BatchOrder {
  /**
   * Returns the next batches, for one transaction, or none if nothing can be handled now. A batch that must be handled
   * alone is the only one. So is a step, which finds the batch that has crashed the thread.
   */
  gather(model: ReadModel, options: { readonly isStep: boolean }): Promise<readonly Batch[]>
  /** The number of steps that cover a transaction that has crashed the thread. */
  readonly stepsMax: number
  /** Whether known entries are unhandled because a cut or a partition is awaited. */
  readonly isEarly: boolean
  /** The partitions for which the order no longer waits. */
  leftOut(): readonly number[]
  /** The time that the host has waited for the next heads counts against the wait of their step. */
  hasWaited(ms: number): void
  /** Lets nothing overtake this partition until it is retried. */
  waitForRetry(partition: number): void
  /** Lets nothing overtake the failing event of this partition for a while. */
  waitForEvent(partition: number): void
  /** Drops all that was read ahead. A call of `gather` in progress may return nothing, and must be repeated. */
  forget(): void
  close(): void
}
