// Access to the events of all partitions, for readers that use the global order. See `event-order.ts`.
import type { AggregateKey } from '../../core/aggregate/command.ts'
import type { EventFilter } from '../../core/events/event-filter.ts'
import type { StoredEvent } from '../../core/events/record.ts'
import type { Positions } from '../../core/history/position.ts'
import type { EventPage } from '../../store/event-page.ts'

interface Options {
  readonly signal: AbortSignal
}

/** Events are upcast to their current version. */
export interface AllEvents {
  /** Returns the last index of each partition known to this node. */
  heads(): Positions
  partitionOf(aggregate: AggregateKey): number
  /** Reads the ordering barriers (cuts) that `OrderedMerge` needs. */
  readCuts(afterIndex: number, options: Options): Promise<EventPage>
  /** See `findPassed` in `find-passed.ts`. */
  findPassed(positions: Positions, options: Options): Promise<number>
  /** `filter` is a hint, so the result may include other events. */
  read(
    partition: number,
    range: { readonly afterIndex: number; readonly limit: number; readonly filter?: EventFilter | undefined },
    options: Options,
  ): Promise<EventPage>
  /** Also reads system aggregates. */
  readAggregate(
    aggregate: AggregateKey,
    range: { readonly partition: number; readonly fromSequence: number; readonly limit: number },
    options: Options,
  ): Promise<readonly StoredEvent[]>
  /** True if a leader can mark a restore while the cluster runs. Reading the markers again is then a local read. */
  readonly mayGainRestores: boolean
  /** Returns a number that changes after each erasure and each change of aggregates. Earlier reads must then be discarded. */
  revision(): number
}
