// Accepts a restored or cloned database as it is. As after `restore`, its history continues in a new cluster.

import { type ClusterSettings, emptyClusterState } from '../../cluster/cluster-state.ts'
import { foldEntries } from '../../cluster/controller/fold-controller.ts'
import { GlynError } from '../../core/errors.ts'
import { clustersOf, identifyHistory } from '../../core/history/history-identity.ts'
import type { Positions } from '../../core/history/position.ts'
import { formatToken } from '../../core/history/token.ts'
import { releaseTooOld, thisRelease } from '../../core/level.ts'
import { controllerPartition } from '../../core/partitions/partition-of.ts'
import { endOf } from '../../log-engine/log-end.ts'
import type { ClusterRow, LogEnd, PartitionRow } from '../../log-engine/log-store.ts'
import { firstEntry } from '../../log-engine/open-cache.ts'
import { missingEntriesError, readPages } from '../../log-engine/read-pages.ts'
import { type RestoredData, restoredKey, restoredRecord } from '../../readers/reactions/restores.ts'
import { chainEntries, emptyChain } from '../../store/hash-chain.ts'
import { decodeRecord, encodeRecord } from '../../store/record-codec.ts'
import { forkedSettings } from '../backup/index.ts'
import { checkKeysUnused, type Databases, requireCluster, transferKeys, watchNodes } from './databases.ts'
import type { LogAdmin, LogPage } from './log-admin.ts'

/** What an adoption would accept. */
export interface AdoptionPlan {
  readonly location: string
  readonly oldClusterId: string
  readonly halt: string | null
  /** The time of the newest command up to `token`, in ISO 8601, or null if none was found. */
  readonly newestAt: string | null
  /** The position token of the fork point. Later entries were written on an unconfirmed server, and are kept too. */
  readonly token: string
  /** Null if the cluster has no key store. With `isEmpty`, the keys of its encrypted events are lost. */
  readonly keyStore: { readonly location: string; readonly isEmpty: boolean } | null
}

export interface Adopted extends AdoptionPlan {
  readonly clusterId: string
}

interface AdoptedLog extends PartitionRow {
  /** The number of restore markers in it. */
  readonly restores: number
  /** The last entry that is known to be part of the old cluster's history. */
  readonly forkIndex: number
}

/** The newest command is sought among this many entries before the fork point of each partition. */
const tailEntries = 50

/**
 * `approve` may throw to cancel, and nothing is changed before it resolves. Throws ALREADY_RUNNING while nodes use either
 * database, CLUSTER_MISMATCH for another cluster's key store, and the errors of the databases.
 */
export async function adoptDatabase(
  databases: Databases,
  approve: (plan: AdoptionPlan) => Promise<void>,
): Promise<Adopted> {
  const { admin, keys, clock, createId } = databases
  const cluster = await requireCluster(admin)
  const keyStoreId = await findKeyStore(databases, cluster)
  const [{ view, running }, unused] = await Promise.all([
    watchNodes(databases),
    Promise.allSettled(keys === undefined || keyStoreId === null ? [] : [checkKeysUnused(keys, clock)]),
  ])
  if (running.length > 0)
    throw new GlynError(
      'ALREADY_RUNNING',
      `store ${admin.location}: these nodes are running on it: ${running.join(', ')}. Stop all nodes first`,
    )
  for (const result of unused) if (result.status === 'rejected') throw result.reason

  const rows = view.partitions.filter(({ partition }) => partition !== controllerPartition)
  const old = await readSettings(admin, cluster, view.partitions[controllerPartition])
  const logs: AdoptedLog[] = []
  for (const row of rows) logs.push(await inspectLog(admin, row, view.server.recorded))
  const forkPoint = new Map(logs.map(({ partition, forkIndex }) => [partition, forkIndex]))
  const plan: AdoptionPlan = {
    location: admin.location,
    oldClusterId: old.clusterId,
    halt: view.halt,
    newestAt: await findNewestTime(admin, forkPoint),
    token: formatToken(forkPoint),
    keyStore: keys === undefined ? null : { location: keys.location, isEmpty: keyStoreId === null },
  }
  await approve(plan)

  const clusterId = createId()
  const timeMs = clock.wallTime()
  const takenAt = plan.newestAt ?? new Date(timeMs).toISOString()
  // The controller gets a new log, because the old one describes the old cluster's nodes, and may revive a revoked access token.
  const pages: LogPage[] = [{ partition: controllerPartition, entries: [firstEntry()] }]
  for (const log of logs) pages.push(markRestore(log, timeMs))
  const owner = await keys?.create({ id: createId(), clusterId: old.clusterId })
  await admin.adopt({
    expected: { clusterId: old.clusterId, partitions: view.partitions },
    // A database is restored to one moment for all partitions, so the global order stays valid.
    settings: forkedSettings(old, { clusterId, timeMs, takenAt, forkPoint }),
    keyStore: owner?.id ?? null,
    pages,
  })
  if (keys !== undefined) await transferKeys(keys, clusterId)
  return { ...plan, clusterId }
}

/** Returns the id of the key database, or null if it is empty or the cluster has none. */
async function findKeyStore({ admin, keys }: Databases, cluster: ClusterRow): Promise<string | null> {
  if (keys === undefined) {
    if (cluster.keyStore === null) return null
    throw new GlynError(
      'INVALID_ARGUMENT',
      `store ${admin.location}: its cluster has a key store, so name it with --keys-store. For a clone, name the clone's own copy`,
    )
  }
  const owner = await keys.owner()
  if (owner === undefined) return null
  const { clusterId } = cluster.settings
  const related = clustersOf(identifyHistory(cluster.settings))
  if (owner.id === cluster.keyStore || related.includes(owner.clusterId)) return owner.id
  throw new GlynError(
    'CLUSTER_MISMATCH',
    `key store ${keys.location}: it belongs to cluster ${owner.clusterId}, which is not related to cluster ${clusterId}. Check --keys-store`,
  )
}

/** Returns the current settings, which only the controller's log has. */
async function readSettings(
  admin: LogAdmin,
  { settings }: ClusterRow,
  controller: PartitionRow | undefined,
): Promise<ClusterSettings> {
  let state = emptyClusterState
  let after: LogEnd = emptyChain
  while (controller !== undefined && after.index < controller.end.index) {
    const request = { partition: controllerPartition, after, confirmed: controller.end }
    const [page] = await readPages(admin, [request])
    const last = page?.at(-1)
    if (!page || last === undefined) throw missingEntriesError(admin.location, request)
    state = foldEntries({ state, sequence: 0 }, page).state
    after = endOf(last)
  }
  const { understood } = thisRelease
  if (state.level > understood) throw releaseTooOld('this command', { level: state.level, understood })
  return state.settings ?? settings
}

/** Entries that were written on an unconfirmed server may have the positions of lost ones, so the fork precedes them. */
async function inspectLog(
  admin: LogAdmin,
  row: PartitionRow,
  confirmedServer: string | null,
): Promise<AdoptedLog> {
  const markers = await admin.readAggregate(restoredKey(row.partition))
  let forkIndex = row.end.index
  for (const { index, payload } of markers.toReversed()) {
    const { serverChange } = JSON.parse(decodeRecord(payload).events[0]?.data ?? '{}') as RestoredData
    if (serverChange?.from !== confirmedServer) break
    forkIndex = index - 1
  }
  return { ...row, restores: markers.length, forkIndex }
}

async function findNewestTime(admin: LogAdmin, forkPoint: Positions): Promise<string | null> {
  let newestMs = Number.NEGATIVE_INFINITY
  for (const [partition, through] of forkPoint) {
    const range = { partition, after: Math.max(0, through - tailEntries), through }
    const entries = (await admin.read([range], Number.MAX_SAFE_INTEGER)).get(partition) ?? []
    const last = entries.findLast(({ kind }) => kind === 'command')
    if (last !== undefined) newestMs = Math.max(newestMs, decodeRecord(last.payload).timeMs)
  }
  return Number.isFinite(newestMs) ? new Date(newestMs).toISOString() : null
}

/** The marker gives later events other idempotency keys than the lost ones. */
function markRestore({ partition, term, end, restores }: AdoptedLog, timeMs: number): LogPage {
  const payload = encodeRecord(restoredRecord(partition, { before: restores, timeMs }))
  return { partition, entries: chainEntries(end, [{ term: term + 1, kind: 'command', payload }]) }
}
