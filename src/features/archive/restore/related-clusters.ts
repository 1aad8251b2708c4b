// Finds the clusters of an archive location that share a history with one cluster: its restored copies, its origin, and their copies.
import type { ClusterSettings } from '../../../cluster/cluster-state.ts'
import type { AggregateKey } from '../../../core/aggregate/command.ts'
import { forgetIdPrefix, isDeletion, isSystemType } from '../../../core/aggregate/system-types.ts'
import { hasCode } from '../../../core/errors.ts'
import type { Entry } from '../../../raft/entry.ts'
import { decodeRecord } from '../../../store/record-codec.ts'
import { type ArchiveReader, ignoreDamage } from '../format/archive-series.ts'
import { framesOf } from '../format/increment.ts'
import type { ObjectStore } from '../locations/object-store.ts'
import { mentionsRemoval } from './later-deletions.ts'
import { readableIncrements, salvagingReader } from './salvaging-reader.ts'

const forgetIdBytes = Buffer.from(forgetIdPrefix)

/**
 * Returns the related clusters by id, each with the time after which its archive can hold something new for `source`. That
 * is 0 except for an ancestor, whose earlier deletions and erasures the restore of its copy has already taken over.
 */
export function relatedClusters(
  source: ClusterSettings,
  others: ReadonlyMap<string, ClusterSettings>,
): ReadonlyMap<string, number> {
  const related = new Map([[source.clusterId, 0]])
  let origin = source.restoredFrom
  while (origin !== undefined && !related.has(origin.clusterId)) {
    related.set(origin.clusterId, Date.parse(origin.restoredAt))
    origin = others.get(origin.clusterId)?.restoredFrom
  }
  // The iteration also visits the clusters that it adds.
  for (const parent of related.keys())
    for (const [id, { restoredFrom }] of others)
      if (restoredFrom?.clusterId === parent && !related.has(id)) related.set(id, 0)
  related.delete(source.clusterId)
  return related
}

export interface RemovalListener {
  onDeleted(aggregate: AggregateKey): void
  /** Receives the id of a key that `forget` has destroyed. */
  onErased(key: string): void
  onDamage(message: string): void
}

/** Reports the deletions and erasures that a cluster archived after `sinceMs`, and continues past damage. */
export async function readRemovals(
  intact: ArchiveReader,
  options: { readonly store: ObjectStore; readonly sinceMs: number; readonly signal: AbortSignal },
  listener: RemovalListener,
): Promise<void> {
  const { store, sinceMs, signal } = options
  const archive = salvagingReader(intact, { store, signal, onDamage: listener.onDamage })
  for (const series of archive.series()) {
    const from = sinceMs === 0 ? 1 : await firstNumberAround(intact, series, sinceMs)
    const range = { series, from, through: archive.objects(series).highest }
    for await (const increment of readableIncrements(archive, range)) {
      if (Date.parse(increment.madeAt) <= sinceMs) continue
      try {
        for await (const { entries } of framesOf(increment, `${store.location}, cluster ${archive.cluster}`))
          for (const entry of entries) reportRemoval(entry, listener)
      } catch (error) {
        if (!hasCode(error, 'FILE_DAMAGED')) throw error
        listener.onDamage(error.message)
      }
    }
  }
}

/** Returns the first increment of the last object that starts at or before this time. */
async function firstNumberAround(archive: ArchiveReader, series: number, timeMs: number): Promise<number> {
  for (const object of archive.objects(series).all.toReversed()) {
    const first = await archive.first(series, object).catch(ignoreDamage)
    if (first !== null && Date.parse(first.madeAt) <= timeMs) return object.first
  }
  return 1
}

function reportRemoval(entry: Entry, listener: RemovalListener): void {
  const { kind, payload } = entry
  if (kind !== 'command') return
  const bytes = Buffer.from(payload.buffer, payload.byteOffset, payload.length)
  if (!mentionsRemoval(entry) && !bytes.includes(forgetIdBytes)) return
  const { aggregate, commandId, events } = decodeRecord(payload)
  if (commandId.startsWith(forgetIdPrefix)) listener.onErased(commandId.slice(forgetIdPrefix.length))
  else if (!isSystemType(aggregate.type) && events.length === 1 && events.every(isDeletion))
    listener.onDeleted(aggregate)
}
