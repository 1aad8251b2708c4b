// What the main thread and the writer thread say to each other.
import type { AggregateKey } from '../../core/command.ts'
import type { CommittedEnd } from '../../raft/raft.ts'
import type { FetchedBlock, LeavingBlock } from '../archivable.ts'
import type { Removal, SentBlock, Snapshot } from '../store.ts'
import type { PackingOptions } from './packer.ts'
import type { ErrorMessage } from './sqlite-errors.ts'
import type { StoreTrouble } from './store-problems.ts'

export interface WriterInit {
  readonly path: string
  /** One number: 1 once the store is to close. A thread that waits for a lock hears no message. */
  readonly isClosing: Int32Array
  /** One number: the messages that were sent to the thread. It waits on this for the next one. */
  readonly sent: Int32Array
  /** Left out: nothing is packed into blocks. */
  readonly packing?: PackingOptions | undefined
}

/** Some batches, in order. */
export interface WriteMessage {
  readonly type: 'write'
  /** The number of the last batch in it: 1, 2, 3 … */
  readonly through: number
  /** Of `WritePacker`. */
  readonly block: ArrayBuffer
  readonly snapshots: readonly Snapshot[]
  readonly settings: readonly (readonly [name: string, value: string | null])[]
}

/** How far partitions are committed. It goes with the next write, too; this is for the last one before a pause. */
export interface CommittedMessage {
  readonly type: 'committed'
  readonly indexes: readonly (readonly [partition: number, index: number])[]
}

/** An aggregate was read from many blocks. */
export interface ScatteredMessage {
  readonly type: 'scattered'
  readonly aggregate: AggregateKey
}

/** As `LocalStore.takeBlocks`. */
export interface TakeMessage {
  readonly type: 'take'
  /** Names the answer. */
  readonly number: number
  readonly partition: number
  readonly blocks: readonly SentBlock[]
}

/** As `LocalStore.removeEvents`. */
export interface RemoveMessage {
  readonly type: 'remove'
  /** Names the answer. */
  readonly number: number
  readonly partition: number
  readonly removals: readonly Removal[]
}

/** Blocks that rest in the archive only from now on, and what was fetched from there. */
export interface ArchivedMessage {
  readonly type: 'archived'
  /** Names the answer. */
  readonly number: number
  readonly leaving: readonly LeavingBlock[]
  readonly fetched: readonly FetchedBlock[]
}

export type ToWriter =
  | ArchivedMessage
  | WriteMessage
  | CommittedMessage
  | ScatteredMessage
  | TakeMessage
  | RemoveMessage
  /** A reader has met damage in a derived table. */
  | { readonly type: 'repair' }
  | { readonly type: 'close' }

export type FromWriter =
  /** The database has an older format: rewriting all of it may take minutes. */
  | { readonly type: 'migrating'; readonly from: number; readonly to: number }
  | { readonly type: 'open'; readonly storageId: string }
  /** Every batch up to this number is durable. `syncMs`: how long the disk took for it. */
  | {
      readonly type: 'durable'
      readonly through: number
      readonly commits: number
      readonly syncMs: number
    }
  /** Blocks were taken; or something else was done: then `end` is null. */
  | { readonly type: 'did'; readonly number: number; readonly end: CommittedEnd | null }
  /** Nothing was written, and the writer works on. */
  | { readonly type: 'not-taken'; readonly number: number; readonly error: ErrorMessage }
  /** Damage keeps the text of removed events in the file. Null: it is not known which aggregates that affects. */
  | { readonly type: 'not-erased'; readonly aggregate: AggregateKey | null; readonly error: ErrorMessage }
  /** The last message: nothing is written after it. */
  | { readonly type: 'failed'; readonly error: ErrorMessage }
  | { readonly type: 'closed' }
  | StoreTrouble
