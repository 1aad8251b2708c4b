// The messages between the main thread and the writer thread.
import type { AggregateKey } from '../../../core/aggregate/command.ts'
import type { CommittedEnd } from '../../../raft/raft.ts'
import type { FetchedBlock, OffloadableBlock } from '../../archivable.ts'
import type { Removal, SentBlock, Snapshot, WriteMode } from '../../store.ts'
import type { PackingOptions } from '../blocks/packer.ts'
import type { ErrorMessage } from '../sqlite-errors.ts'
import type { StoreTrouble } from '../store-problems.ts'

export interface WriterInit {
  readonly path: string
  /** A flag that is 1 once the store is closing. A thread that waits for a lock cannot receive messages. */
  readonly isClosing: Int32Array
  /** A counter of the messages sent to the thread, which waits on it for the next one. */
  readonly sent: Int32Array
  /** If omitted, nothing is packed into blocks. */
  readonly packing?: PackingOptions | undefined
  /** As in `SqliteWriterOptions`. */
  readonly isCache?: boolean | undefined
}

/** One or more batches, in order. */
export interface WriteMessage {
  readonly type: 'write'
  /** The number of the last batch in the message. Batches are numbered from 1. */
  readonly through: number
  /** The output of `WritePacker`. */
  readonly block: ArrayBuffer
  readonly snapshots: readonly Snapshot[]
  readonly settings: readonly (readonly [name: string, value: string | null])[]
}

/** The commit indexes of partitions. Writes carry them too, so this message matters only before a pause. */
export interface CommittedMessage {
  readonly type: 'committed'
  readonly indexes: readonly (readonly [partition: number, index: number])[]
}

/** An aggregate was read from many blocks. */
export interface ScatteredMessage {
  readonly type: 'scattered'
  readonly aggregate: AggregateKey
}

/** See `LocalStore.takeBlocks` and `LocalStore.takeEntries`. */
export interface TakeMessage {
  readonly type: 'take'
  /** The request number, which the response repeats. */
  readonly number: number
  readonly partition: number
  /** Blocks, or encoded entries. */
  readonly history: readonly SentBlock[] | Uint8Array
  /** Further chunks of entries. */
  readonly following?: readonly Uint8Array[]
}

/** See `LocalStore.removeEvents`. */
export interface RemoveMessage {
  readonly type: 'remove'
  /** The request number, which the response repeats. */
  readonly number: number
  readonly partition: number
  readonly removals: readonly Removal[]
}

/** Blocks to offload, and fetched blocks to cache. */
export interface ArchivedMessage {
  readonly type: 'archived'
  /** The request number, which the response repeats. */
  readonly number: number
  readonly leaving: readonly OffloadableBlock[]
  readonly fetched: readonly FetchedBlock[]
}

export type ToWriter =
  | ArchivedMessage
  | WriteMessage
  | CommittedMessage
  | ScatteredMessage
  | TakeMessage
  | RemoveMessage
  | { readonly type: 'mode'; readonly number: number; readonly mode: WriteMode }
  /** A reader has met damage in a derived table. */
  | { readonly type: 'repair' }
  | { readonly type: 'close' }

export type FromWriter =
  /** The database has an older format. Rewriting it may take minutes. */
  | { readonly type: 'migrating'; readonly from: number; readonly to: number }
  | { readonly type: 'open'; readonly storageId: string }
  /** Every batch up to this number is durable. `syncMs` is the duration of the fsync. */
  | {
      readonly type: 'durable'
      readonly through: number
      readonly commits: number
      readonly syncMs: number
    }
  /** A request succeeded. `end` is null unless history was adopted. */
  | { readonly type: 'did'; readonly number: number; readonly end: CommittedEnd | null }
  /** A request failed without writing anything. The writer continues. */
  | { readonly type: 'not-taken'; readonly number: number; readonly error: ErrorMessage }
  /** Damage keeps the text of removed events in the file. Null: it is not known which aggregates that affects. */
  | { readonly type: 'not-erased'; readonly aggregate: AggregateKey | null; readonly error: ErrorMessage }
  /** The last message: nothing is written after it. */
  | { readonly type: 'failed'; readonly error: ErrorMessage }
  | { readonly type: 'closed' }
  | StoreTrouble
