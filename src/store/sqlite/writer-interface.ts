// The calls and options of the connection that writes. `sqlite-writer.ts` implements them, and `repairing-writer.ts` wraps that.
import type { AggregateKey } from '../../core/command.ts'
import type { CommittedEnd } from '../../raft/raft.ts'
import type { FetchedBlock, LeavingBlock } from '../archivable.ts'
import type { PartitionWrite, Removal, SentBlock, Snapshot } from '../store.ts'
import type { DerivedTable } from './derived-tables.ts'
import type { PackingFault, PackingOptions } from './packer.ts'
import type { migrate } from './sqlite-schema.ts'
import type { Wal } from './wal.ts'
import type { LockWaiting } from './write-transaction.ts'

export interface WriteGroup {
  readonly writes: readonly PartitionWrite[]
  readonly snapshots: readonly Snapshot[]
  readonly settings: readonly (readonly [name: string, value: string | null])[]
}

/** After one of these threw, the writer must not be used again. */
export interface SqliteWriter {
  readonly storageId: string
  /** One transaction, one fsync. Returns how many milliseconds the disk took to make it durable, without what was done before. */
  commit(group: WriteGroup): number
  /** Partitions and how far they are committed. Writes nothing where the database says so already. */
  committed(indexes: readonly (readonly [partition: number, index: number])[]): void
  /** To be called between commits: moves rows from the tail into the log, as many as lately came. `isBusy`: the next commit waits. */
  keepUp(isBusy: () => boolean): void
  /** To be called when there is nothing to commit: moves some rows, if at least so many wait. False: it did nothing. */
  foldOn(rowsMin: number): boolean
  /** The same for old rows of the log, which move into blocks, and for removed events, which leave them. */
  packOn(blocksMax?: number): boolean
  /** One step of erasing removed events from rows. False: there is nothing to do now. */
  eraseOn(): boolean
  /** The events of an aggregate that was read from many blocks are put together. False: none are left for that. */
  gatherOn(aggregate: AggregateKey): boolean
  /** As `LocalStore.takeBlocks`. STORE_CORRUPT leaves the writer as it was. */
  takeBlocks(partition: number, blocks: readonly SentBlock[]): CommittedEnd | null
  /** As `LocalStore.removeEvents`. */
  removeEvents(partition: number, removals: readonly Removal[]): void
  /** These rest in the archive only from now on. A damaged page leaves the writer as it was, also in the next one. */
  leaveBlocks(blocks: readonly LeavingBlock[]): void
  /** What was fetched from there, for a while. */
  keepFetched(blocks: readonly FetchedBlock[]): void
  /** Checks the derived tables and rebuilds the damaged ones. For damage that a reader has met: the writer handles its own. */
  repair(): void
  /** Grows until it is checkpointed, which is not done here. */
  readonly wal: Wal
  close(): void
}

export interface SqliteWriterOptions extends Pick<Parameters<typeof migrate>[1], 'onMigrating'> {
  /** Once the database is open: how long transactions wait for another program that writes. */
  readonly waiting?: LockWaiting
  /** Left out: all entries that are in rows stay there. */
  readonly packing?: PackingOptions | undefined
  readonly onPackingFault?: (fault: PackingFault) => void
  /** The log of this partition was to be given up, and stays as it is: SQLite cannot follow the pages of a block. */
  readonly onNotDeleted?: (partition: number) => void
  /** Removed events have left rows or blocks. The write-ahead log still holds the old pages. */
  readonly onErased?: () => void
  /** Damage keeps removed events in rows: those of this aggregate, or of unknown ones. */
  readonly onNotErased?: (aggregate: AggregateKey | null, error: unknown) => void
  /** Called before and after damaged tables are rebuilt. Nothing is committed in between. */
  readonly onRebuilding?: (tables: readonly DerivedTable[]) => void
  readonly onRebuilt?: (tables: readonly DerivedTable[]) => void
  /** For tests: of the hashes that lead to commands; with few, many have the same. */
  readonly commandBits?: number | undefined
  /** For tests of readers: what is not committed goes into blocks, too. */
  readonly packsAll?: boolean | undefined
}
