// Validates writes for every local store adapter. It refuses gaps, truncation of committed entries, and a hard state
// that regresses.
import { invariant } from '../core/assert.ts'
import type { HardState } from '../raft/raft.ts'
import type { PartitionWrite } from './store.ts'

export interface StoredPartition {
  hardState: HardState
  lastIndex: number
}

export const emptyHardState: HardState = { term: 0, vote: null, commit: 0 }

/** The setting that holds the storage id. Callers cannot write it, and `settings()` omits it. */
export const storageIdSetting = 'storage_id'

export const storageIdIsReserved = `setting: ${storageIdSetting} is the store's own`

/** The setting that holds the last cluster level known to this node. See `core/level.ts`. */
export const levelSetting = 'level'

/** The setting in which a store keeps `highestStamp`. */
export const highestStampSetting = 'highest_stamp'

/** The setting that holds the last known location of the cluster's archive. */
export const archiveSetting = 'archive'

/** Throws an InvariantError that names the partition and the violated rule. `stored` is the state before the write. */
export function checkWrite(write: PartitionWrite, stored: Readonly<StoredPartition>): void {
  const { partition, truncateFrom, entries, hardState, isGivenUp = false } = write
  const { commit } = stored.hardState
  const before =
    isGivenUp && truncateFrom !== null
      ? { ...stored.hardState, commit: Math.min(commit, truncateFrom - 1) }
      : stored.hardState
  let lastIndex = stored.lastIndex
  if (truncateFrom !== null) {
    invariant(
      truncateFrom > before.commit,
      () => `partition ${partition}: truncate from ${truncateFrom}, but ${commit} is committed`,
    )
    lastIndex = Math.min(lastIndex, truncateFrom - 1)
  }
  for (const entry of entries) {
    invariant(
      entry.index === lastIndex + 1,
      () => `partition ${partition}: append of index ${entry.index} after ${lastIndex}`,
    )
    invariant(
      entry.hash.length === 32,
      () => `partition ${partition}, index ${entry.index}: its hash has ${entry.hash.length} bytes, not 32`,
    )
    lastIndex = entry.index
  }
  checkHardState(write, { before, after: hardState ?? stored.hardState, lastIndex })
}

function checkHardState(
  { partition }: PartitionWrite,
  change: { readonly before: HardState; readonly after: HardState; readonly lastIndex: number },
): void {
  const { before, after, lastIndex } = change
  invariant(
    after.term >= before.term,
    () => `partition ${partition}: term ${after.term} after ${before.term} was stored`,
  )
  invariant(
    after.term > before.term || before.vote === null || after.vote === before.vote,
    () => `partition ${partition}: vote for ${after.vote} in term ${after.term} after one for ${before.vote}`,
  )
  invariant(
    after.commit >= before.commit && after.commit <= lastIndex,
    () =>
      `partition ${partition}: commit ${after.commit}; allowed: ${before.commit} (stored) to ${lastIndex} (last index)`,
  )
}
