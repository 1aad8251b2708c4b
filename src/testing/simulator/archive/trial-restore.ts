// Restores the archive and the key copy as they are at one moment, as after the loss of all nodes, and compares the result with what was promised.

import { aggregateNameOfRow } from '../../../core/aggregate/aggregate-name.ts'
import type { Clock } from '../../../core/clock.ts'
import { isGlynError } from '../../../core/errors.ts'
import type { Positions } from '../../../core/history/position.ts'
import { parseToken } from '../../../core/history/token.ts'
import { archiveAsBackup, loadKeyCopy } from '../../../features/archive/index.ts'
import { fillStore } from '../../../features/backup/index.ts'
import { openRow } from '../../../store/event-cipher.ts'
import type { KeyStore } from '../../../store/key-store.ts'
import { createMemoryKeyStore } from '../../../store/memory/memory-key-store.ts'
import { createMemoryStore } from '../../../store/memory/memory-store.ts'
import type { LocalStore } from '../../../store/store.ts'
import { type CommitOracle, sameBytes } from '../checks/commit-oracle.ts'
import { createMemoryBucket } from './memory-bucket.ts'

/** Copies of the objects of both locations. */
export interface StoredObjects {
  readonly archive: Map<string, Buffer>
  readonly keys: Map<string, Buffer>
}

export interface TrialRestore {
  /** The archive in the form of a backup. */
  readonly bytes: readonly Buffer[]
  readonly positions: Positions
  readonly store: LocalStore
  readonly keys: KeyStore
  /** False if a partition had no leader when the restore point was made. */
  readonly isComplete: boolean
}

/** Returns a string with the reason if the restore fails. */
export async function tryRestore(objects: StoredObjects, clock: Clock): Promise<TrialRestore | string> {
  const { signal } = new AbortController()
  const archive = createMemoryBucket('the archive', objects.archive).open('restore', clock)
  const keyCopy = createMemoryBucket('the key copy', objects.keys).open('restore', clock)
  const bytes: Buffer[] = []
  async function* source(): AsyncGenerator<Uint8Array> {
    for await (const part of archiveAsBackup(archive, { atMs: null, signal })) {
      bytes.push(Buffer.from(part))
      yield part
    }
  }
  try {
    const store = createMemoryStore({ storageId: 'trial' })
    const keys = createMemoryKeyStore()
    const own = { store, peerId: 'trial', clusterId: 'trial', timeMs: clock.wallTime(), signal }
    const { token, cluster, restorePoint } = await fillStore(source(), 'the archive', own)
    await loadKeyCopy(keyCopy, { cluster: cluster.clusterId, into: keys, signal })
    return { bytes, positions: parseToken(token), store, keys, isComplete: restorePoint?.isMade === true }
  } catch (error) {
    if (isGlynError(error)) return `the restore fails: ${error.message}`
    throw error
  }
}

/** Says which of the entries up to `promised` the restore lacks. Null if it has all of them. */
export function findLostEntry(
  { positions, store }: TrialRestore,
  promised: Positions,
  oracle: CommitOracle,
): string | null {
  for (const [partition, index] of promised) {
    const end = positions.get(partition) ?? 0
    if (end < index)
      return `a restore ends at entry ${end} of partition ${partition}, and lacks the entries up to ${index}`
    // The hash covers all earlier entries.
    const hash = store.log(partition).hash(end)
    const committed = oracle.log(partition)[end - 1]?.entry.hash
    if (hash !== undefined && (committed === undefined || !sameBytes(hash, committed)))
      return `entry ${end} of partition ${partition} of a restore is not the committed one`
  }
  return null
}

/**
 * Names an event up to `promised` that cannot be decrypted although its subject was not forgotten. Returns null if
 * there is none.
 */
export function findLostKey(
  { store, keys }: TrialRestore,
  promised: Positions,
  oracle: CommitOracle,
): string | null {
  for (const [partition, throughIndex] of promised) {
    const range = { afterIndex: 0, throughIndex, limit: Number.MAX_SAFE_INTEGER }
    for (const row of store.readPartition(partition, range).events) {
      const lost = `after a restore, event ${aggregateNameOfRow(row)}/${row.sequence} cannot be decrypted`
      try {
        const key = keys.find(openRow(keys, row).key ?? '')
        if (key?.key === null && !oracle.mayBeForgotten(key.aggregate))
          return `${lost}: the key copy lists its subject as forgotten`
      } catch (error) {
        if (!isGlynError(error)) throw error
        return `${lost}: ${error.code === 'KEY_UNAVAILABLE' ? 'its key is not in the key copy' : error.message}`
      }
    }
  }
  return null
}
