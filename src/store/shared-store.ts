// The port for a shared store: one history that all nodes access and that the database itself replicates. The adapters
// are in memory/, postgres/ and sqlite/shared/.
import type { AggregateKey } from '../core/aggregate/command.ts'
import type { EventFilter } from '../core/events/event-filter.ts'
import type { RecordedEvent, StoredEvent } from '../core/events/record.ts'

/** The events of one command for one aggregate. They are appended atomically. */
export interface Append {
  /** The partition to which the aggregate hashes. */
  readonly partition: number
  readonly aggregate: AggregateKey
  /** The sequence of the aggregate's last event before these, or 0 if it has none. */
  readonly expectedSequence: number
  readonly commandId: string
  /** Milliseconds since 1970 UTC. */
  readonly timeMs: number
  /** A flat JSON object of strings, or `{}` if there is no metadata. The store must return the identical string. */
  readonly metadata: string
  /** Never empty. `data` is JSON, and the store must return the identical string. */
  readonly events: readonly RecordedEvent[]
}

/** The result of one append. */
export type AppendResult =
  /** The events are durable at this index of the partition. */
  | { readonly type: 'appended'; readonly index: number }
  /** The aggregate is at `sequence` instead of the expected one. Nothing was written. */
  | { readonly type: 'conflict'; readonly sequence: number }
  /**
   * The aggregate already has these events for this command id. Nothing was written. This takes precedence over
   * `conflict`.
   */
  | { readonly type: 'duplicate'; readonly events: readonly StoredEvent[] }

/** The options of {@link SharedStore.append}. */
export interface AppendOptions {
  /**
   * Writes all appends or none. A conflict or duplicate then throws TRANSACTION_ROLLED_BACK, which names the append and
   * the reason.
   */
  readonly isAtomic?: boolean
  /** Rejects the call with the signal's reason. The appends may still be written. */
  readonly signal?: AbortSignal
}

/** An aggregate's snapshot in a shared store. */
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

/** The numbers of events and aggregates in a shared store. */
export interface SharedStatistics {
  readonly events: number
  readonly aggregates: number
}

/** The number of entries that one filtered read scans, which takes a few milliseconds. */
export const filteredEntriesMax = 20_000

/** The scope and partition count with which a store was first opened. Every later user must match them. */
export interface StoreBinding {
  readonly scope: string
  readonly partitions: number
}

/**
 * A history that all nodes share. Each node opens and closes its own store object. All methods are safe to call
 * concurrently, from any number of processes. Each partition is a totally ordered log: indexes have no gaps and
 * increase in the order in which appends become visible, so a reader never finds a new entry below an index that it has
 * read.
 *
 * Failures are GlynErrors:
 * - UNAVAILABLE if the store is unreachable. This is retryable, and an append may have been written.
 * - EVENT_STORE_ERROR, STORE_FORMAT, STORE_FULL, STORE_READ_ONLY, TRANSACTION_FAILED or TRANSACTION_ROLLED_BACK.
 * - INVALID_CONFIGURATION for connection settings that cannot work, such as a wrong password or an unknown database.
 * - INVALID_ARGUMENT for data that cannot be stored unchanged (see `check-append.ts`).
 * - SHUTTING_DOWN after `close`.
 */
export interface SharedStore {
  /** The store's display name, without secrets: `postgres://db.example:5432/bank`, or `memory`. */
  readonly location: string
  /** The SQLite file that the node's process has open, if any. The node protects its locks. */
  readonly file?: string
  /**
   * Connects and migrates the schema. It is idempotent. Throws CLUSTER_MISMATCH if the store has a different binding.
   */
  open(binding: StoreBinding): Promise<void>
  /**
   * Returns the id of the cluster that owns this history, or null if it is unclaimed. With `claim` (1 to 256 bytes), an
   * unclaimed store permanently becomes that cluster's and keeps its content. Among concurrent claims one wins, and all
   * callers get its id. The call is linearizable, and durable before it resolves.
   */
  cluster(claim?: string): Promise<string | null>
  /**
   * Resolves with one result per append, in order, once the appended events are durable. Appends to the same aggregate
   * are applied in order, each on top of the previous one. Unless `isAtomic` is set, each append succeeds or fails
   * separately.
   */
  append(appends: readonly Append[], options?: AppendOptions): Promise<readonly AppendResult[]>
  /** Returns up to `limit` events of one aggregate in order, starting at `fromSequence`. */
  readStream(
    aggregate: AggregateKey,
    range: { readonly fromSequence: number; readonly limit: number },
  ): Promise<readonly StoredEvent[]>
  /** Returns the last sequence of each aggregate, or 0 if it has no events. The call is linearizable. */
  sequences(aggregates: readonly AggregateKey[]): Promise<readonly number[]>
  /**
   * Returns the events of a command id in order, or none if it is unknown. They must be as durable as after an append,
   * because the client is then informed that the command was accepted.
   */
  readCommand(aggregate: AggregateKey, commandId: string): Promise<readonly StoredEvent[]>
  /**
   * Returns about `limit` events of one partition after `afterIndex`, ordered by index and offset. The result consists
   * of whole entries, at least one if there is any.
   *
   * To speed up sparse reads, a store may omit events that do not match `filter`. It must still return the first entry
   * after `afterIndex`, and the last entry that it scanned, which shows the progress. Ignoring `filter` is also
   * correct.
   */
  readLog(
    partition: number,
    range: {
      readonly afterIndex: number
      readonly limit: number
      readonly filter?: EventFilter | undefined
    },
  ): Promise<readonly StoredEvent[]>
  /** Returns the last index of every non-empty partition. */
  heads(): Promise<ReadonlyMap<number, number>>
  /** Returns the aggregate's snapshot with the highest sequence, if any. */
  latestSnapshot(aggregate: AggregateKey): Promise<SharedSnapshot | undefined>
  /**
   * Keeps each aggregate's snapshot with the highest sequence, and the last one among equals. Snapshots are a cache and
   * may be lost.
   */
  writeSnapshots(snapshots: readonly SharedSnapshot[]): Promise<void>
  /** Lists the aggregates after `after` that have events, ordered by the UTF-8 bytes of type and id. */
  aggregates(filter: {
    readonly type?: string
    readonly after?: AggregateKey
    readonly limit: number
  }): Promise<readonly (AggregateKey & { readonly sequence: number })[]>
  /** Returns the totals of all partitions. */
  statistics(): Promise<SharedStatistics>
  /** Waits for pending calls and closes the store, keeping its history. It is idempotent. */
  close(): Promise<void>
}
