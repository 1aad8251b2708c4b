// What a store offers whose old blocks can rest in an archive only. It knows no archive: others read that, and say what may go.
import type { ElsewhereBlock } from '../core/history-elsewhere.ts'
import type { Entry } from '../raft/entry.ts'
import type { Block } from './block.ts'

/** Where the archive has a block: the increment with its first entry. */
export type ArchivePlace = Pick<ElsewhereBlock, 'series' | 'increment'>

/** What is read of one block. */
export type BlockText = Pick<Block, 'textBytes' | 'linesBytes' | 'text'>

/** A block as the hash chain names it. */
export interface BlockEnd extends Pick<ElsewhereBlock, 'number' | 'firstIndex' | 'lastIndex' | 'hash'> {
  /** Its events rest in the archive only. */
  readonly isArchived: boolean
}

/** A block that may go: this node has read in the archive what leads to this hash. */
export interface LeavingBlock extends ArchivePlace, Pick<ElsewhereBlock, 'number' | 'hash'> {}

export interface FetchedBlock extends BlockText {
  readonly number: number
}

export interface ArchivableBlocks {
  /** Blocks of a partition that end in this range, in order, `limit` at most. */
  ends(
    partition: number,
    range: { readonly afterIndex: number; readonly throughIndex: number; readonly limit: number },
  ): readonly BlockEnd[]
  /** Their events rest in the archive only from now on. Others wait meanwhile, so a few at a time. */
  leave(blocks: readonly LeavingBlock[]): Promise<void>
  /** The entries, with what stands in the place of those whose events this store has removed. */
  entriesLeft(entries: readonly Entry[]): readonly Entry[]
  /** Whether the block had the command that a removed entry remembers. */
  hadCommand(block: number, removed: Entry): boolean
  /** Events that came back are here until others need the room. */
  keep(blocks: readonly FetchedBlock[]): Promise<void>
  /** From now on `LocalStore.fetch` asks here. */
  fetchWith(fetch: (blocks: readonly ElsewhereBlock[]) => Promise<void>): void
  /** The last block of the partition that rests there only. */
  lastArchived(partition: number): (ArchivePlace & { readonly lastIndex: number }) | undefined
}
