// Every difference between a cache and the database is reported as a CacheMismatch, and resolved in one place.
import type { Clock } from '../core/clock.ts'
import { GlynError, messageOf } from '../core/errors.ts'
import type { LocalStore } from '../store/store.ts'
import { type LogFault, verifyLog } from '../store/verify-log.ts'
import { pause } from '../time/waiting.ts'
import { isSameEnd } from './log-end.ts'
import { isTransient, type LogEnd, type LogStore, type PartitionRow } from './log-store.ts'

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
  readonly clock: Clock
}

/** Damage to the cache's last hash shows in its newest entries, and a longer check would delay the halt. */
const verifiedEntries = 1000
/** The node keeps trying this long to record a halt. It tries again at each start. */
const haltMsMax = 60_000
const retryDelayMs = 250

/**
 * Returns the error with which this node stops, or refuses to start. The node writes nothing to its cache meanwhile. If
 * the database has lost confirmed entries, it first halts the cluster, because an empty replacement would hide the loss.
 */
export async function resolveMismatch(mismatch: CacheMismatch, context: MismatchContext): Promise<Error> {
  const { database, store, clock } = context
  const damage = findDamage(store, mismatch)
  if (damage !== null)
    return new GlynError(
      'STORE_CORRUPT',
      `${store.location}: entry ${damage.index} of partition ${mismatch.partition} is damaged: ${damage.reason}. It is only a cache, so start the node with an empty data directory`,
    )
  for (const deadline = clock.now() + haltMsMax; ; await pause(clock, retryDelayMs)) {
    try {
      return await haltIfLost(mismatch, context)
    } catch (error) {
      if (isTransient(error) && clock.now() < deadline) continue
      return new GlynError(
        'HISTORY_TRUNCATED',
        `store ${database.location}, ${mismatch.message}. The cluster could not be halted: ${messageOf(error)}. Keep the data directory, and start the node again`,
        { cause: error },
      )
    }
  }
}

function findDamage(store: LocalStore, { partition, cached }: CacheMismatch): LogFault | null {
  const log = store.log(partition)
  // An end that has not reached the disk yet was confirmed a moment ago.
  if (log.term(cached.index) === undefined) return null
  const fromIndex = Math.max(1, cached.index - verifiedEntries)
  const steps = verifyLog(log, { fromIndex, throughIndex: cached.index })
  for (;;) {
    const step = steps.next()
    if (step.done === true) return step.value
  }
}

/** It checks again with a confirmed view, because the mismatch may come from a replaced primary that still answers reads. */
async function haltIfLost(
  { partition, cached }: CacheMismatch,
  { database, clusterId }: MismatchContext,
): Promise<Error> {
  const { location } = database
  const view = await database.confirm()
  if (view.clusterId !== clusterId) return otherClusterError(location, clusterId, view.clusterId)
  const range = { partition, after: cached.index - 1, through: cached.index }
  const isLongEnough = (view.partitions[partition]?.end.index ?? 0) >= cached.index
  const [entry] = isLongEnough ? ((await database.read([range], 1)).get(partition) ?? []) : []
  if (entry !== undefined && isSameEnd(entry, cached))
    return new GlynError(
      'STORE_CORRUPT',
      `store ${location}: it returned entries of partition ${partition} that do not continue entry ${cached.index}. Start the node again. If this recurs, restore the database from a backup`,
    )
  const reason = `the database has lost entry ${cached.index} of partition ${partition}, which it had confirmed`
  await database.halt(clusterId, reason)
  return haltedError(location, view.halt ?? reason)
}

export const haltedError = (location: string, reason: string): GlynError =>
  new GlynError(
    'HISTORY_TRUNCATED',
    `store ${location}: the cluster is halted, because ${reason}. Keep the nodes' data directories. Point --store to a server that has all commits, or accept the loss with glyn-node store adopt. See docs/runbooks/database.md`,
  )

/** The error for a data directory whose cluster is not the database's, for example after `store adopt`. */
export const otherClusterError = (location: string, own: string, found: string | undefined): GlynError =>
  new GlynError(
    'CLUSTER_MISMATCH',
    `store ${location}: it ${found === undefined ? 'has no cluster' : `belongs to cluster ${found}`}, but this node's data ` +
      `directory belongs to cluster ${own}. Check --store, including the schema of a PostgreSQL URL. If it is right, start the ` +
      'node with an empty data directory. If the database was restored and not adopted since, run glyn-node store adopt first',
    { details: { found: found ?? null, wanted: own } },
  )
