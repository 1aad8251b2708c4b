// The claims of the shared-store conformance kit that apply to a `glynStore`.
import { sharedStoreClaims } from '../../../src/testing/index.ts'

/** A glynStore is not closed, its node is, and whose cluster has claimed it; and what goes through leaders is read back as JSON, and ordered by them. */
const notOfNodes = [
  'a store belongs permanently to the first cluster that claims it',
  'close is idempotent, waits for pending calls, and refuses later calls',
  'one call may hold many appends over all partitions, and none',
  'data and metadata come back as the same text, character for character',
  'big events, many events and extreme times are stored',
]

/** Indexes are those of the replicated log, transactions are of one partition, and nobody else keeps snapshots. */
const notReplicated = [
  ...notOfNodes,
  'a new store is empty',
  'a refused append uses up no index',
  'a command id twice in one call is a duplicate of the first',
  'appends of one call for one aggregate are made in their order, each on top of the one before',
  'an atomic call whose appends are all good is written',
  'an atomic call of which one is refused writes nothing, and says which and why',
  'overlapping atomic calls neither deadlock nor commit partially',
  'a reader that follows a partition while many append misses nothing and sees one order',
  'concurrent appends to different partitions are independent',
  'readLog gives whole entries, at least one, at most about the limit',
  'sequences, readCommand, heads and statistics report the stored data',
  'of snapshots the one with the highest sequence is kept, of equals the last',
]

/** Throws if an exclusion names no claim, so that the lists above cannot become stale. */
export function claimsOfGlynStore({ isShared }: { readonly isShared: boolean }) {
  const excluded = isShared ? notOfNodes : notReplicated
  const unknown = excluded.filter(name => !sharedStoreClaims.some(claim => claim.name === name))
  if (unknown.length > 0) throw new Error(`these claims do not exist: ${unknown.join('; ')}`)
  return sharedStoreClaims.filter(({ name }) => !excluded.includes(name))
}
