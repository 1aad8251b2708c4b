// The interface of a store that can offload old blocks. The store does not know the archive: its caller reads that and
// decides what to offload.
import type { OffloadedBlock } from '../core/history/history-offloaded.ts'
import type { Entry } from '../raft/entry.ts'
import type { Block } from './block.ts'

/** A block's location in the archive: the increment that holds its first entry. */
export type ArchivedBlockLocation = Pick<OffloadedBlock, 'series' | 'increment'>

/** The compressed content of one block. */
export type BlockText = Pick<Block, 'textBytes' | 'linesBytes' | 'text'>

/** A block's range and final hash. */
export interface BlockEnd extends Pick<OffloadedBlock, 'number' | 'firstIndex' | 'lastIndex' | 'hash'> {
  /** True if the block's events are offloaded. */
  readonly isArchived: boolean
}

/** A block that may be offloaded, because this node has verified the archived entries against this hash. */
export interface OffloadableBlock extends ArchivedBlockLocation, Pick<OffloadedBlock, 'number' | 'hash'> {}

export interface FetchedBlock extends BlockText {
  readonly number: number
}

export interface ArchivableBlocks {
  /** Returns up to `limit` blocks of a partition that end in this range, in order. */
  ends(
    partition: number,
    range: { readonly afterIndex: number; readonly throughIndex: number; readonly limit: number },
  ): readonly BlockEnd[]
  /** Offloads the blocks. This delays other writes, so pass only a few at a time. */
  offload(blocks: readonly OffloadableBlock[]): Promise<void>
  /** Returns the entries, with `removed` entries in place of those whose events this store has removed. */
  entriesLeft(entries: readonly Entry[]): readonly Entry[]
  /** Returns whether the block contained the command that a removed entry identifies. */
  hadCommand(block: number, removed: Entry): boolean
  /** Caches fetched blocks until they are evicted. */
  keep(blocks: readonly FetchedBlock[]): Promise<void>
  /** Sets the function that `LocalStore.fetch` delegates to. */
  fetchWith(fetch: (blocks: readonly OffloadedBlock[]) => Promise<void>): void
  /** Returns the partition's last offloaded block. */
  lastArchived(partition: number): (ArchivedBlockLocation & { readonly lastIndex: number }) | undefined
}
