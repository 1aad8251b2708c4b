// Every difference between a cache and the database is reported as a CacheMismatch, and resolved in one place.
import { GlynError } from '../core/errors.ts'
import type { LocalStore } from '../store/store.ts'
import { isSameEnd } from './log-end.ts'
import type { LogEnd, LogStore, PartitionRow } from './log-store.ts'

/** The database's log of this partition does not continue the cache, which ends with `cached`. */
export class CacheMismatch extends Error {
  override readonly name = 'CacheMismatch'
  readonly partition: number
  readonly cached: LogEnd

  constructor(partition: number, cached: LogEnd) {
    super(
      `partition ${partition}: the database has lost or changed entry ${cached.index}, which this node holds`,
    )
    this.partition = partition
    this.cached = cached
  }
}

/** Throws a CacheMismatch if the row lacks `cached`, which must have been confirmed before the row was read. */
export function checkRow({ partition, end }: PartitionRow, cached: LogEnd): void {
  if (end.index <= cached.index && !isSameEnd(end, cached)) throw new CacheMismatch(partition, cached)
}

export interface MismatchContext {
  readonly database: LogStore
  readonly store: LocalStore
  readonly clusterId: string
}

/** Returns the error with which this node stops, or refuses to start. The node writes nothing to its cache meanwhile. */
export async function resolveMismatch(
  mismatch: CacheMismatch,
  { database }: MismatchContext,
): Promise<Error> {
  return new GlynError('HISTORY_TRUNCATED', `store ${database.location}, ${mismatch.message}`)
}

/** The error for a data directory whose cluster is not the database's, for example after `store adopt`. */
export const otherClusterError = (location: string, own: string, found: string | undefined): GlynError =>
  new GlynError(
    'CLUSTER_MISMATCH',
    `store ${location}: it ${found === undefined ? 'has no cluster' : `belongs to cluster ${found}`}, but this node's data ` +
      `directory belongs to cluster ${own}. Check --store, including the database and ?schema=. If it is right, start the ` +
      'node with an empty data directory',
    { details: { found: found ?? null, wanted: own } },
  )
