// The calls and options of the connection that writes. `sqlite-writer.ts` implements them, and `repairing-writer.ts` wraps that.
import type { AggregateKey } from '../../../core/aggregate/command.ts'
import type { CommittedEnd } from '../../../raft/raft.ts'
import type { FetchedBlock, OffloadableBlock } from '../../archivable.ts'
import type { PartitionWrite, Removal, SentBlock, Snapshot, WriteMode } from '../../store.ts'
import type { PackingFault, PackingOptions } from '../blocks/packer.ts'
import type { DerivedTable } from '../tables/derived-tables.ts'
import type { migrate } from '../tables/sqlite-schema.ts'
import type { Wal } from './wal.ts'
import type { LockWaiting } from './write-transaction.ts'

export interface WriteGroup {
  readonly writes: readonly PartitionWrite[]
  readonly snapshots: readonly Snapshot[]
  readonly settings: readonly (readonly [name: string, value: string | null])[]
}

/** After any method has thrown, the writer must not be used again. */
export interface SqliteWriter {
  readonly storageId: string
  /**
   * Commits one transaction with one fsync. Returns the milliseconds spent making it durable, excluding the preceding
   * work.
   */
  commit(group: WriteGroup): number
  setWriteMode(mode: WriteMode): void
  /** Stores the commit indexes of partitions, unless the database already has them. */
  committed(indexes: readonly (readonly [partition: number, index: number])[]): void
  /**
   * Call this between commits. It folds about as many rows as were recently appended. `isBusy` returns true if a commit
   * is waiting.
   */
  keepUp(isBusy: () => boolean): void
  /**
   * Call this while idle. It folds some rows if at least `rowsMin` are waiting, and returns false if it did nothing.
   */
  foldStep(rowsMin: number): boolean
  /**
   * Call this while idle. It packs old rows into blocks or rewrites a block without removed events, and returns false
   * if it did nothing.
   */
  packStep(blocksMax?: number): boolean
  /** Erases some removed events from rows. Returns false if there is nothing to do now. */
  eraseStep(): boolean
  /** Consolidates some events of an aggregate that was read from many blocks. Returns false if none are left. */
  consolidateStep(aggregate: AggregateKey): boolean
  /** See `LocalStore.takeBlocks`. The writer stays usable after STORE_CORRUPT. */
  takeBlocks(partition: number, blocks: readonly SentBlock[]): CommittedEnd | null
  /** See `LocalStore.takeEntries`. The writer stays usable after STORE_CORRUPT. */
  takeEntries(partition: number, sent: Uint8Array, following?: Iterable<Uint8Array>): CommittedEnd | null
  /** See `LocalStore.removeEvents`. */
  removeEvents(partition: number, removals: readonly Removal[]): void
  /** Offloads these blocks. Here and in `keepFetched`, the writer stays usable after a damaged page. */
  offloadBlocks(blocks: readonly OffloadableBlock[]): void
  /** Caches blocks fetched from the archive. */
  keepFetched(blocks: readonly FetchedBlock[]): void
  /**
   * Checks the derived tables and rebuilds damaged ones. Call it for damage that a reader found; the writer handles its
   * own.
   */
  repair(): void
  /** The WAL grows until the caller checkpoints it. */
  readonly wal: Wal
  close(): void
}

export interface SqliteWriterOptions extends Pick<Parameters<typeof migrate>[1], 'onMigrating'> {
  /** Decides how long transactions wait for another program's write lock, once the database is open. */
  readonly waiting?: LockWaiting
  /** If omitted, entries stay in rows. */
  readonly packing?: PackingOptions | undefined
  /** True if a database holds the log. Entries are then written without an fsync, and a power cut may lose the last of them. */
  readonly isCache?: boolean | undefined
  readonly onPackingFault?: (fault: PackingFault) => void
  /** Called if a partition's log could not be discarded, because a block's pages are damaged. */
  readonly onNotDeleted?: (partition: number) => void
  /** Removed events have left rows or blocks. The write-ahead log still holds the old pages. */
  readonly onErased?: () => void
  /** A fold has changed pages all over the index by aggregate. */
  readonly onScatteredFold?: () => void
  /** Damage keeps removed events in rows: those of this aggregate, or of unknown ones. */
  readonly onNotErased?: (aggregate: AggregateKey | null, error: unknown) => void
  /** Called before and after damaged tables are rebuilt. Nothing is committed in between. */
  readonly onRebuilding?: (tables: readonly DerivedTable[]) => void
  readonly onRebuilt?: (tables: readonly DerivedTable[]) => void
  /** For tests: the bits of the command hash. Few bits cause many collisions. */
  readonly commandBits?: number | undefined
  /** For tests of readers: also packs uncommitted entries. */
  readonly packsAll?: boolean | undefined
}
