// A `removed` entry replaces a command whose events were removed. It has the same index and term, takes a few bytes,
// and is replicated and backed up like any entry.
//
// Its payload holds a digest of the command, so that a late retry is still recognized, and the entry's original hash,
// to which the next entry is chained. In a run of removed entries only the last needs the hash, so blocks omit it from
// the others.
import { hash } from 'node:crypto'
import type { AggregateKey } from '../core/aggregate/command.ts'
import type { CommandRecord } from '../core/events/record.ts'
import { type Entry, unknownHash } from '../raft/entry.ts'

/**
 * The length of the stored command digest. An aggregate may continue after a removal, and a billion further commands
 * should not collide with it.
 */
const digestBytes = 9

/** Returns the SHA-256 of the aggregate key and the command id. */
export const commandDigest = ({ type, id }: AggregateKey, commandId: string): Buffer =>
  hash('sha256', `${type}\u0000${id}\u0000${commandId}`, 'buffer')

/** Returns the truncated digest that a removed entry stores for this command. */
export const shortDigestOf = (aggregate: AggregateKey, commandId: string): Uint8Array =>
  commandDigest(aggregate, commandId).subarray(0, digestBytes)

export const removedEntry = (entry: Entry, { aggregate, commandId }: CommandRecord): Entry => ({
  ...entry,
  kind: 'removed',
  payload: Uint8Array.from([...shortDigestOf(aggregate, commandId), ...entry.hash]),
})

/** Returns the payload of the same placeholder in another hash chain. */
export const rechainedPayload = (payload: Uint8Array, entryHash: Uint8Array): Uint8Array =>
  Buffer.concat([payload.subarray(0, digestBytes), entryHash])

/** Returns the stored digest as a string, for a store's command id column. */
export const shortDigestIn = (payload: Uint8Array): string =>
  Buffer.from(payload.subarray(0, digestBytes)).toString('base64')

export const hashIn = (payload: Uint8Array): Uint8Array =>
  payload.length === digestBytes ? unknownHash : payload.subarray(digestBytes)

/** Returns true if the entry has no hash. The next entry is then also removed and must always accompany it. */
export const isWithinRun = ({ kind, payload }: Pick<Entry, 'kind' | 'payload'>): boolean =>
  kind === 'removed' && payload.length === digestBytes

export const withinRun = (entry: Entry): Entry => ({
  ...entry,
  payload: entry.payload.slice(0, digestBytes),
  hash: unknownHash,
})
