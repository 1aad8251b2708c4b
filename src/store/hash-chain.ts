// Extends and checks the hash chain of a partition's log. An entry continues the chain if it has the next index, and if
// its hash covers its content and the hash before it. Raft applies the same rule itself, because it cannot import crypto.
import { type Entry, genesisHash } from '../raft/entry.ts'
import { hashEntry } from './hash-entry.ts'

/** The last entry of a chain. */
export type ChainEnd = Pick<Entry, 'index' | 'hash'>

export const emptyChain: ChainEnd = { index: 0, hash: genesisHash }

export interface ChainBreak {
  /** Whether the entry has a wrong index or a wrong hash. */
  readonly type: 'index' | 'hash'
  /** The index that the entry should have. */
  readonly index: number
  /** Completes a message that names the index. */
  readonly reason: string
}

/** Finds the first entry that does not continue the chain. `end` is trusted. */
export function findChainBreak(end: ChainEnd, entries: readonly Entry[]): ChainBreak | null {
  let previous = end
  for (const entry of entries) {
    const index = previous.index + 1
    if (entry.index !== index) return { type: 'index', index, reason: `found entry ${entry.index} instead` }
    if (Buffer.compare(hashEntry(previous.hash, entry), entry.hash) !== 0)
      return { type: 'hash', index, reason: 'its content, or the entry before it, does not match its hash' }
    previous = entry
  }
  return null
}

/** Assigns consecutive indexes and chained hashes to entries that follow `end`. */
export function chainEntries(end: ChainEnd, drafts: readonly Omit<Entry, 'hash' | 'index'>[]): Entry[] {
  let previous = end
  return drafts.map(({ term, kind, payload }) => {
    const entry = { index: previous.index + 1, term, kind, payload, hash: previous.hash }
    entry.hash = hashEntry(previous.hash, entry)
    previous = entry
    return entry
  })
}
