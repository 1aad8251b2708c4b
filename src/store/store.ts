// The port of a local inner store: one node's replicas, replicated by us. Adapters: memory/, sqlite/.
import type { AggregateKey } from '../core/command.ts'
import type { SubscriptionFilter } from '../core/event-filter.ts'
import type { ElsewhereBlock } from '../core/history-elsewhere.ts'
import type { StoredEvent } from '../core/record.ts'
import type { ConfigurationEntry } from '../raft/configuration.ts'
import type { Entry } from '../raft/entry.ts'
import type { CommittedEnd, HardState, LogReader } from '../raft/raft.ts'
import type { ArchivableBlocks } from './archivable.ts'
import type { Block } from './block.ts'
import type { EventPage } from './event-page.ts'
import type { SyncTimes } from './sync-times.ts'

/** What one partition has to write in one turn. */
export interface PartitionWrite {
  readonly partition: number
  /** Null: unchanged. */
  readonly hardState: HardState | null
  /** Entries with index >= this are removed before the append. Refused below the stored commit index, unless `isGivenUp`. */
  readonly truncateFrom: number | null
  /** Contiguous, starting at the stored last index + 1 after the truncation. */
  readonly entries: readonly Entry[]
  /**
   * The replica moved away, and its log is deleted: also what is committed, with the snapshots that were made of it. A store that is damaged
   * there may keep it whole: then the entry at `truncateFrom` can still be found.
   */
  readonly isGivenUp?: boolean
}

export interface Snapshot {
  readonly aggregate: AggregateKey
  /** The state holds the events 1..sequence. */
  readonly sequence: number
  /** The index of the entry of that last event. */
  readonly index: number
  readonly partition: number
  /** JSON text. */
  readonly state: string
  /** Names the code that made it (a hash of the aggregate's file, say); a snapshot of other code is ignored. */
  readonly definition: string
  readonly timeMs: number
}

/** One durable transaction: everything or nothing, with one fsync. */
export interface StoreBatch {
  readonly partitions: readonly PartitionWrite[]
  readonly snapshots: readonly Snapshot[]
  /** Settings of the node; null removes one. */
  readonly settings: Readonly<Record<string, string | null>>
}

/** A block on its way to another replica. */
export interface SentBlock extends Block {
  /** Of its last entry. */
  readonly hash: Uint8Array
}

export interface SentBlocks {
  /** Of all blocks of the partition; 0 without any. */
  readonly lastIndex: number
  /** Consecutive. */
  readonly blocks: readonly SentBlock[]
}

/** Of one aggregate, the events 1 to `throughSequence`. */
export interface Removal {
  readonly aggregate: AggregateKey
  readonly throughSequence: number
}

/** What the store knows of a partition when it is opened. */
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
  /** Of `bytes`: room of what was deleted, for what will be written. */
  readonly freeBytes: number
  /** Durable transactions since the store was opened; fewer than the calls of `write` where those were grouped. */
  readonly commits: number
}

export interface StoreProblem {
  /** What it is, who it is as far as the system tells, and what to do about it. */
  readonly text: string
  /** Nothing is acknowledged while it lasts. */
  readonly stopsWrites: boolean
}

/** Events of one type and version, of the aggregates of one type. */
export interface EventKind {
  readonly aggregateType: string
  readonly eventType: string
  readonly version: number
  readonly events: number
  /** Aggregates whose first event is one of these. */
  readonly aggregates: number
  /** The entry of the first of them, in the lowest partition that has any. */
  readonly first: { readonly partition: number; readonly index: number }
}

/**
 * Reads are synchronous and see at least every batch whose promise has resolved. Methods that take `throughIndex`
 * never show anything above it: the caller passes the commit index. Old events may rest in an archive only: reads of those throw
 * HistoryElsewhere and never return less, and `readElsewhere` repeats them.
 */
export interface LocalStore {
  /** A UUID made with the database. A node that lost its disk, or restored a backup, has another one. */
  readonly storageId: string
  /** Where people find it: a path, or `memory`. */
  readonly location: string
  /** Whether old entries move into blocks. Left out where there is no choice. */
  readonly compresses?: boolean
  recover(): readonly RecoveredPartition[]
  /**
   * Resolves when the batch is durable. Batches become durable in the order of the calls; those that gather while a
   * commit is under way share the next one, and its failure. A failure is final: every later write fails with the same
   * error, and the node must stop acknowledging. It is a GlynError (STORE_FULL, STORE_READ_ONLY, STORE_CORRUPT,
   * EVENT_STORE_ERROR), or an InvariantError for a batch that breaks the rules of `check-write.ts`. Not final is
   * OVERLOADED: too much waits for the disk, and nothing of the batch was taken.
   */
  write(batch: StoreBatch): Promise<void>
  /**
   * The partition is committed through this index; 0: its log is given up. Whoever reads the database without this store sees what is
   * committed a second later, though no write follows. Left out where nobody can.
   */
  committed?(partition: number, index: number): void
  /**
   * Blocks of the partition for another replica, from the one that begins right after `afterIndex`: up to about `bytesMax`, one at least if
   * there is one. Left out where there are none.
   */
  readBlocks?(
    partition: number,
    range: { readonly afterIndex: number; readonly bytesMax: number },
  ): SentBlocks
  /**
   * Blocks of another replica follow the last one here, and take the place of what the log has there. All of it is durable, or nothing was written:
   * STORE_CORRUPT for what does not fit the log here, and null where older releases may still open the store. While this is under way nothing
   * else of the partition is written. Left out where only the leader's entries are taken.
   */
  takeBlocks?(partition: number, blocks: readonly SentBlock[]): Promise<CommittedEnd | null>
  /**
   * Reads leave out the events 1 to `throughSequence` of the aggregate from now on: all of them at once. The one that follows says so, and is
   * `glyn.Removed`. Durable when it resolves; idempotent. Their room is given back later, as old history is compressed.
   */
  removeEvents(partition: number, removals: readonly Removal[]): Promise<void>
  /** Aggregates of this type of which events are removed. It counts them, so it is for people who ask. */
  countRemoved(type: string): number
  /** Left out where all events stay here. */
  readonly archivable?: ArchivableBlocks
  /** Resolves when a read that was refused with HistoryElsewhere can be repeated. Rejects with UNAVAILABLE. */
  fetch?(blocks: readonly ElsewhereBlock[]): Promise<void>
  /** The durable log of one partition, for consensus. */
  log(partition: number): LogReader
  /**
   * Events of one aggregate, by sequence, from `fromSequence`, at most `limit`: fewer only where they end. Throws STORE_CORRUPT when one
   * is missing.
   */
  readAggregate(
    aggregate: AggregateKey,
    range: {
      readonly partition: number
      readonly fromSequence: number
      readonly throughIndex: number
      readonly limit: number
    },
  ): readonly StoredEvent[]
  /**
   * The events that a command id led to, in order; empty when it is unknown. When they were removed, it is the first event that is left: that of
   * another command.
   */
  readCommand(
    aggregate: AggregateKey,
    command: { readonly partition: number; readonly commandId: string; readonly throughIndex: number },
  ): readonly StoredEvent[]
  /**
   * Events of one partition by (index, offset), with `afterIndex` < index <= `throughIndex`; whole entries, at least one if there is
   * any, at most about `limit` events. With `filter` only those that pass it as they are stored; of one aggregate, maybe
   * its other types, too.
   */
  readPartition(
    partition: number,
    range: {
      readonly afterIndex: number
      readonly throughIndex: number
      readonly limit: number
      readonly filter?: SubscriptionFilter | undefined
    },
  ): EventPage
  latestSnapshot(aggregate: AggregateKey): Snapshot | undefined
  settings(): ReadonlyMap<string, string>
  statistics(): StoreStatistics
  /** How long the disk takes. Left out where there is none. */
  syncs?(): SyncTimes
  /** What other programs keep the store from: it goes on by itself when they let it. And what was found damaged while it was read. */
  problems(): readonly StoreProblem[]
  /**
   * Which kinds of events rest here, by aggregate type, event type and version. Kept while entries are written: what it
   * costs does not grow with the history. Uncommitted entries count too.
   */
  eventKinds(): readonly EventKind[]
  /** Snapshots of these aggregates, by type and id, after `after`; for checking and making them again. */
  snapshots(filter: {
    readonly type?: string
    readonly after?: AggregateKey
    readonly limit: number
  }): readonly Snapshot[]
  /**
   * Aggregates that have at least one event, by type and id; for listing. Not those of which only the word is left that all were removed.
   * What counts as committed is what `commitIndexOf` says; without it the stored commit index, which lags.
   */
  aggregates(filter: {
    readonly type?: string
    /** Those that come later. */
    readonly after?: AggregateKey
    readonly limit: number
    readonly commitIndexOf?: (partition: number) => number
  }): readonly (AggregateKey & { readonly sequence: number })[]
  /** Waits for the batches under way. Idempotent. */
  close(): Promise<void>
}
