// The methods of a `glynStore`, which a running node implements.
import type { AggregateKey } from '../../core/aggregate/command.ts'
import type { StoredEvent } from '../../core/events/record.ts'
import type { Append, AppendResult } from '../../store/append.ts'

/** The options of {@link EventStore.append}. */
export interface AppendOptions {
  /**
   * Throws TRANSACTION_ROLLED_BACK for a conflict or a duplicate. It allows only one append, because partitions commit
   * independently. More throw TRANSACTION_FAILED.
   */
  readonly isAtomic?: boolean
  /** Rejects the call with the signal's reason. The appends may still be written. */
  readonly signal?: AbortSignal
}

/** An aggregate's snapshot in a `glynStore`. */
export interface SharedSnapshot {
  readonly aggregate: AggregateKey
  /** The state holds the events 1..sequence. */
  readonly sequence: number
  /** JSON text. */
  readonly state: string
  /** Identifies the code that made the snapshot. Snapshots from other code are ignored. */
  readonly definition: string
  readonly timeMs: number
}

/** The numbers of events and aggregates in a `glynStore`. */
export interface SharedStatistics {
  readonly events: number
  readonly aggregates: number
}

/** The scope and the number of partitions of a cluster. */
export interface StoreBinding {
  readonly scope: string
  readonly partitions: number
}

/**
 * A cluster's history, as an event store. All methods are safe to call concurrently. UNAVAILABLE is retryable, and the
 * append may have been written. Lists, counts and snapshots cover the partitions that this node holds.
 */
export interface EventStore {
  /** Throws CLUSTER_MISMATCH if the node's cluster has a different binding. */
  open(binding: StoreBinding): Promise<void>
  /** Returns the id of the node's cluster, which owns the store whatever the `claim`. */
  cluster(claim?: string): Promise<string>
  /**
   * Resolves with one result per append, in order, once the appended events are durable. Appends to the same aggregate
   * are applied in order, each on top of the previous one. Each append succeeds or fails separately.
   */
  append(appends: readonly Append[], options?: AppendOptions): Promise<readonly AppendResult[]>
  /** Returns up to `limit` events of one aggregate in order, starting at `fromSequence`. */
  readStream(
    aggregate: AggregateKey,
    range: { readonly fromSequence: number; readonly limit: number },
  ): Promise<readonly StoredEvent[]>
  /** Returns the last sequence of each aggregate, or 0 if it has no events. The call is linearizable. */
  sequences(aggregates: readonly AggregateKey[]): Promise<readonly number[]>
  /** Returns the events of a command id in order, or none if it is unknown. */
  readCommand(aggregate: AggregateKey, commandId: string): Promise<readonly StoredEvent[]>
  /**
   * Returns about `limit` events of one partition after `afterIndex`, ordered by index and offset. The result consists
   * of whole entries, at least one if there is any. Indexes have gaps, because the log also has entries without events.
   */
  readLog(
    partition: number,
    range: { readonly afterIndex: number; readonly limit: number },
  ): Promise<readonly StoredEvent[]>
  /** Returns the last index of every non-empty partition. */
  heads(): Promise<ReadonlyMap<number, number>>
  /** Returns the aggregate's snapshot with the highest sequence, if any. */
  latestSnapshot(aggregate: AggregateKey): Promise<SharedSnapshot | undefined>
  /** Keeps each aggregate's snapshot with the highest sequence. Snapshots are a cache and may be lost. */
  writeSnapshots(snapshots: readonly SharedSnapshot[]): Promise<void>
  /** Lists the aggregates after `after` that have events, ordered by the UTF-8 bytes of type and id. */
  aggregates(filter: {
    readonly type?: string
    readonly after?: AggregateKey
    readonly limit: number
  }): Promise<readonly (AggregateKey & { readonly sequence: number })[]>
  /** Counts the events and the aggregates. */
  statistics(): Promise<SharedStatistics>
}
