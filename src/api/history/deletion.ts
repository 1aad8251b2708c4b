// The result of deleting an aggregate.
import type { AggregateKey } from '../../core/aggregate/command.ts'
import type { NotReached } from './erasure-reports.ts'

/** The result of a request to delete an aggregate. */
export interface Deletion {
  readonly aggregate: AggregateKey
  /**
   * True if the events are gone for every reader. False if nothing has been deleted yet because of the readers in
   * `waitsFor`. Repeat the request later.
   */
  readonly isDeleted: boolean
  /**
   * The readers that have not processed all events of the aggregate, each with advice and the names of the affected
   * members. Empty once the aggregate is deleted.
   */
  readonly waitsFor: readonly NotReached[]
  /** Where its data may still be, with what to do about it. */
  readonly notReached: readonly NotReached[]
  /**
   * The queries, handlers and process managers that receive `glyn.Removed` without declaring that they handle it.
   */
  readonly warnings?: readonly NotReached[] | undefined
}
