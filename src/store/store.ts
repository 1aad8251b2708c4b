// The port for a local store, which holds one node's replicas. glyn-node replicates it with Raft. The adapters are in
// memory/ and sqlite/.
import type { AggregateKey } from '../core/aggregate/command.ts'
import type { removedEventType } from '../core/aggregate/system-types.ts'
import type { SubscriptionFilter } from '../core/events/event-filter.ts'
import type { StoredEvent } from '../core/events/record.ts'
import type { OffloadedBlock } from '../core/history/history-offloaded.ts'
import type { ConfigurationEntry } from '../raft/configuration.ts'
import type { Entry } from '../raft/entry.ts'
import type { CommittedEnd, HardState, LogReader } from '../raft/raft.ts'
import type { ArchivableBlocks } from './archivable.ts'
import type { Block } from './block.ts'
import type { EventPage } from './event-page.ts'
import type { SyncTimes } from './sync-times.ts'

/** The changes of one partition in one batch. */
export interface PartitionWrite {
  readonly partition: number
  /** Null if unchanged. */
  readonly hardState: HardState | null
  /**
   * Entries from this index on are deleted before the append. Committed entries may be deleted only with `isGivenUp`.
   */
  readonly truncateFrom: number | null
  /** Consecutive entries that start right after the last index that remains after the truncation. */
  readonly entries: readonly Entry[]
  /**
   * True if the replica moved away. Its log is then deleted, including committed entries and their snapshots. A store
   * that is damaged there may keep the whole log, in which case the entry at `truncateFrom` remains readable.
   */
  readonly isGivenUp?: boolean
}

export interface Snapshot {
  readonly aggregate: AggregateKey
  /** The state holds the events 1..sequence. */
  readonly sequence: number
  /** The index of the entry that holds the last of these events. */
  readonly index: number
  readonly partition: number
  /** JSON text. */
  readonly state: string
  /**
   * Identifies the code that made the snapshot, for example by a hash of the aggregate's file. Snapshots from other
   * code are ignored.
   */
  readonly definition: string
  readonly timeMs: number
}

/** An atomic, durable transaction with one fsync. */
export interface StoreBatch {
  readonly partitions: readonly PartitionWrite[]
  readonly snapshots: readonly Snapshot[]
  /** Changes to the node's settings. Null deletes a setting. */
  readonly settings: Readonly<Record<string, string | null>>
}

/**
 * - `serving` suits small batches, and is the mode of a store that has just been opened.
 * - `filling` suits batches of megabytes, before anything else writes to the store.
 * - `restoring` is like `filling`, but also defers the indexes until the mode ends. No aggregate can be read meanwhile,
 *   and after a crash the store must be discarded.
 */
export type WriteMode = 'serving' | 'filling' | 'restoring'

/** A block that is sent to another replica. */
export interface SentBlock extends Block {
  /** The hash of its last entry. */
  readonly hash: Uint8Array
}

export interface SentBlocks {
  /** The last index in any block of the partition, or 0 if it has none. */
  readonly lastIndex: number
  /** Consecutive blocks. */
  readonly blocks: readonly SentBlock[]
}

/** Identifies the events 1 to `throughSequence` of one aggregate. */
export interface Removal {
  readonly aggregate: AggregateKey
  readonly throughSequence: number
}

/** The page of an aggregate's events that a load is about to read. */
export interface PrefetchRequest {
  readonly aggregate: AggregateKey
  readonly fromSequence: number
  readonly limit: number
  /** If the code with this id has taken a snapshot, the load reads that and the events after it. */
  readonly snapshotOf?: string | undefined
}

/** The state of a partition when the store is opened. */
export interface RecoveredPartition {
  readonly partition: number
  readonly hardState: HardState
  readonly lastIndex: number
  readonly configurations: readonly ConfigurationEntry[]
}

export interface StoreStatistics {
  readonly events: number
  readonly entries: number
  readonly bytes: number
  /** The part of `bytes` that deletions have freed for reuse. */
  readonly freeBytes: number
  /**
   * The number of durable transactions since the store was opened. Group commit makes it lower than the number of
   * `write` calls.
   */
  readonly commits: number
}

export interface StoreProblem {
  /** Describes the problem, the responsible process if known, and the fix. */
  readonly text: string
  /** True if no write is acknowledged while the problem lasts. */
  readonly stopsWrites: boolean
}

/** The counts of one combination of aggregate type, event type and version. */
export interface EventKind {
  readonly aggregateType: string
  readonly eventType: string
  readonly version: number
  readonly events: number
  /** The number of aggregates whose first event is of this kind. */
  readonly aggregates: number
  /** The first entry with such an event, in the lowest partition that has one. */
  readonly first: { readonly partition: number; readonly index: number }
}

export interface AggregateRange {
  readonly partition: number
  readonly fromSequence: number
  readonly throughIndex: number
  readonly limit: number
}

export interface PartitionRange<Filter = SubscriptionFilter> {
  readonly afterIndex: number
  readonly throughIndex: number
  readonly limit: number
  readonly filter?: Filter | undefined
  /** With a filter, the page may end after this many scanned entries. Those that the store can skip do not count. */
  readonly entriesMax?: number | undefined
}

export interface KeyRange {
  readonly type?: string
  /** Lists only aggregates after this one. */
  readonly after?: AggregateKey
  readonly limit: number
}

/**
 * Reads are synchronous and see at least every batch whose promise has resolved. Methods never return entries above
 * `throughIndex`, for which callers pass the commit index. A read of offloaded events throws `HistoryOffloaded` instead
 * of returning partial results, and `readWithFetch` retries it.
 */
export interface LocalStore {
  /** A UUID created with the database. It changes when a node loses its disk or restores a backup. */
  readonly storageId: string
  /** The store's display name: a path, or `memory`. */
  readonly location: string
  /** Whether old entries are compressed into blocks. It is absent if the store has no such option. */
  readonly compresses?: boolean
  recover(): readonly RecoveredPartition[]
  /**
   * Resolves when the batch is durable. Batches become durable in call order. Those that arrive during a commit share
   * the next commit and its outcome.
   *
   * A failure is permanent: every later write fails with the same error, and the node must stop acknowledging. It is a
   * GlynError (STORE_FULL, STORE_READ_ONLY, STORE_CORRUPT, EVENT_STORE_ERROR), or an InvariantError if the batch
   * violates the rules of `check-write.ts`. The exception is OVERLOADED, which means that the queue is full and none of
   * the batch was accepted.
   */
  write(batch: StoreBatch): Promise<void>
  /** Applies to later batches, and fails like `write`. The method is absent if the store has only one way to write. */
  setWriteMode?(mode: WriteMode): Promise<void>
  /**
   * Reports a partition's commit index, or 0 if its log was discarded. External readers of the database see the commit
   * a second later, even if no write follows. The method is absent if there can be no such readers.
   */
  committed?(partition: number, index: number): void
  /**
   * Returns blocks for another replica, starting with the one that begins right after `afterIndex`: about `bytesMax`,
   * and at least one if it exists. The method is absent if the store has no blocks.
   */
  readBlocks?(
    partition: number,
    range: { readonly afterIndex: number; readonly bytesMax: number },
  ): SentBlocks
  /**
   * Atomically and durably appends another replica's blocks after the last local one, replacing the entries that they
   * cover. Nothing else may be written to the partition meanwhile. Rejects with STORE_CORRUPT if they do not match the
   * local log, and resolves with null if older releases may still open the store. The method is absent if the store
   * accepts entries only from the leader.
   */
  takeBlocks?(partition: number, blocks: readonly SentBlock[]): Promise<CommittedEnd | null>
  /**
   * Atomically and durably appends another replica's committed entries, encoded by `encodeSentEntries`. Nothing else may
   * be written to the partition meanwhile. Resolves with null if they do not continue the local log, and rejects with
   * STORE_CORRUPT if their hash chain is broken. Nothing is written in either case. The method is absent if `write` is
   * as fast.
   *
   * The `following` chunks share the transaction until one of them is unusable, or another write is waiting. The caller
   * must offer the rest again.
   */
  takeEntries?(
    partition: number,
    sent: Uint8Array,
    following?: readonly Uint8Array[],
  ): Promise<CommittedEnd | null>
  /**
   * Atomically hides the events 1 to `throughSequence` of each aggregate from reads. The next event is the tombstone
   * `glyn.Removed`. The call is idempotent, and durable when it resolves. The disk space is reclaimed later, as old
   * history is compressed.
   */
  removeEvents(partition: number, removals: readonly Removal[]): Promise<void>
  /** Counts the aggregates of this type that have removed events. This is a scan, so use it only on demand. */
  countRemoved(type: string): number
  /** Absent if the store cannot offload events. */
  readonly archivable?: ArchivableBlocks
  /** Resolves when a read that threw `HistoryOffloaded` can be retried. Rejects with UNAVAILABLE. */
  fetch?(blocks: readonly OffloadedBlock[]): Promise<void>
  /**
   * Resolves when this page can probably be read without waiting for the disk, or after a short deadline. It never
   * rejects. Returns undefined while reads are fast, and is absent if there is no disk.
   */
  prefetch?(request: PrefetchRequest): Promise<void> | undefined
  /** The durable log of one partition, for consensus. */
  log(partition: number): LogReader
  /**
   * Returns `limit` events of one aggregate from `fromSequence` on, or fewer if its history ends. Throws STORE_CORRUPT
   * if one is missing.
   */
  readAggregate(aggregate: AggregateKey, range: AggregateRange): readonly StoredEvent[]
  /**
   * Returns the events of a command id in order, or none if it is unknown. If they were removed, returns the first
   * remaining event, which belongs to another command.
   */
  readCommand(
    aggregate: AggregateKey,
    command: { readonly partition: number; readonly commandId: string; readonly throughIndex: number },
  ): readonly StoredEvent[]
  /**
   * Returns about `limit` events with `afterIndex` < index <= `throughIndex`, ordered by index and offset. The result
   * consists of whole entries, at least one if there is any. `filter` matches events by their stored types. If it
   * selects one aggregate, other event types of that aggregate may be included.
   */
  readPartition(partition: number, range: PartitionRange): EventPage
  /**
   * Returns the entries that an index lists for this command id, whatever their aggregate. The newest entries and
   * compressed ones are missing, and uncommitted ones may be included. Absent if the store has no such index.
   */
  indexesOfCommand?(partition: number, commandId: string, limit: number): readonly number[]
  latestSnapshot(aggregate: AggregateKey): Snapshot | undefined
  settings(): ReadonlyMap<string, string>
  /** Returns the highest stamp of all entries that the store has ever held, or 0. */
  highestStamp(): number
  statistics(): StoreStatistics
  /** Returns the fsync latencies. The method is absent if there is no disk. */
  syncs?(): SyncTimes
  /** Returns obstructions by other programs, which clear automatically when they end, and damage found by reads. */
  problems(): readonly StoreProblem[]
  /** Resolves when a store on disk has failed permanently. That can happen between writes, as when its volume vanishes. */
  whenFailed?(): Promise<Error>
  /**
   * Returns the kinds of stored events, including uncommitted ones. The counts are maintained on writing, so the cost
   * does not grow with the history. The newest events are counted on reading, which is much faster with an `eventType`.
   */
  eventKinds(eventType?: typeof removedEventType): readonly EventKind[]
  /** Lists snapshots after `after`, ordered by type and id, for checking and rebuilding them. */
  snapshots(filter: KeyRange): readonly Snapshot[]
  /**
   * Lists the aggregates that have committed events, ordered by type and id, except those with only a tombstone left.
   * `commitIndexOf` defaults to the stored commit index, which lags.
   */
  aggregates(
    filter: KeyRange & {
      readonly commitIndexOf?: (partition: number) => number
      /** Lists those with only a tombstone too, with sequence 0. `limit` then bounds the work, however many were removed. */
      readonly includesRemoved?: boolean
    },
  ): readonly (AggregateKey & { readonly sequence: number })[]
  /** Waits for pending batches and closes the store. It is idempotent. Later reads and writes fail with SHUTTING_DOWN. */
  close(): Promise<void>
}
