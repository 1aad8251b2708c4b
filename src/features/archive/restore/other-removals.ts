// Finds the erasures and deletions of other clusters that a restore would undo, such as those of an earlier restored copy.
//
// That cluster may have been production or a staging copy, and only an operator knows which. Its removals are therefore
// reported, and the operator must choose whether they apply.
import type { ClusterSettings } from '../../../cluster/cluster-state.ts'
import { aggregateName } from '../../../core/aggregate/aggregate-name.ts'
import type { AggregateKey } from '../../../core/aggregate/command.ts'
import { isSystemType } from '../../../core/aggregate/system-types.ts'
import { GlynError, messageOf } from '../../../core/errors.ts'
import type { KeyStore, KnownKeys } from '../../../store/key-store.ts'
import type { OtherRemovals, RestoredHistory } from '../../backup/index.ts'
import { lostReference } from '../../erasure/index.ts'
import { type ArchiveReader, readArchive } from '../format/archive-series.ts'
import { sortObjects } from '../format/series-objects.ts'
import { listKeyCopies, loadKeyCopy } from '../keys/read-key-copy.ts'
import type { ObjectStore } from '../locations/object-store.ts'
import { lastPoint } from './choose-cluster.ts'
import { readRemovals, relatedClusters } from './related-clusters.ts'

/** What another cluster has removed, and the restored history still has. */
export interface OtherClusterReport {
  readonly clusterId: string
  /** Null if the archive does not show it. */
  readonly restoredFrom: NonNullable<ClusterSettings['restoredFrom']> | null
  /** Whether the operator has named the cluster, so that its removals hold in the restored one. */
  readonly isApplied: boolean
  readonly forgottenSubjects: number
  /** The aggregates with data of those subjects. The subjects themselves are stored only as hashes. */
  readonly erased: readonly AggregateKey[]
  readonly deleted: readonly AggregateKey[]
  /** False if the cluster has no archive beside the restored history. Only an archive shows its deletions. */
  readonly areDeletionsKnown: boolean
  /** The first fault that may hide further removals, or null. */
  readonly unreadable: string | null
}

interface Findings {
  readonly deleted: Map<string, AggregateKey>
  /** The ids of destroyed keys, from the cluster's archive. */
  readonly erasedKeys: Set<string>
  /** The references of forgotten subjects. */
  readonly forgotten: Set<string>
  readonly erased: Map<string, AggregateKey>
  forgottenSubjects: number
  unreadable: string | null
}

export interface OtherRemovalsInit {
  /** Undefined for a restore from a backup file. */
  readonly archive: ObjectStore | undefined
  /** Returns the key location. Unless the operator has named it, it is found while the history is read. */
  readonly keys: () => ObjectStore | undefined
  /** The ids of the clusters whose removals are applied. */
  readonly named: readonly string[]
  readonly signal: AbortSignal
  readonly onPhase?: (phase: string) => void
}

export interface OtherRemovalsReport {
  /** The named clusters, and those with something to report. */
  readonly clusters: readonly OtherClusterReport[]
  /** Why a location could not be searched for other clusters, such as permissions for one prefix only. */
  readonly unlisted: readonly string[]
}

/** Throws ENTITY_NOT_FOUND if a named cluster is in neither location. */
export async function openOtherRemovals(
  init: OtherRemovalsInit,
): Promise<OtherRemovals & { report(): OtherRemovalsReport }> {
  const { archive, named, signal } = init
  const unlisted: string[] = []

  async function clustersIn(store: ObjectStore | undefined): Promise<readonly string[]> {
    if (store === undefined) return []
    try {
      if (store === archive) return [...(await sortObjects(await store.list('', signal), null)).keys()].sort()
      return (await listKeyCopies(store, signal)).map(({ cluster }) => cluster)
    } catch (error) {
      if (signal.aborted || named.length > 0) throw error
      unlisted.push(`${store.location}: ${messageOf(error)}`)
      return []
    }
  }

  async function checkNamedExist(): Promise<void> {
    if (named.length === 0) return
    checkNamed(init, [...new Set([...(await clustersIn(archive)), ...(await clustersIn(init.keys()))])])
  }

  // If the locations are known, a wrong id must fail now, and not after hours of restoring.
  const isCheckedEarly = init.keys() !== undefined
  if (isCheckedEarly) await checkNamedExist()
  const found = new Map<string, Findings>()
  const settings = new Map<string, ClusterSettings>()
  const readers = new Map<string, ArchiveReader>()
  let related: ReadonlyMap<string, number> = new Map()
  const isRelated = (cluster: string): boolean => related.has(cluster) || named.includes(cluster)

  function findingsOf(cluster: string): Findings {
    return found.getOrInsertComputed(cluster, () => ({
      deleted: new Map(),
      erasedKeys: new Set(),
      forgotten: new Set(),
      erased: new Map(),
      forgottenSubjects: 0,
      unreadable: null,
    }))
  }

  /** The fault of a cluster that the operator has not named must not prevent the restore. */
  async function tolerating(cluster: string, read: () => Promise<void>): Promise<void> {
    try {
      init.onPhase?.('looking for erasures of other clusters')
      await read()
    } catch (error) {
      if (signal.aborted || named.includes(cluster)) throw error
      findingsOf(cluster).unreadable ??= messageOf(error)
    }
  }

  async function readArchives(
    store: ObjectStore,
    { cluster: source, holds }: RestoredHistory,
  ): Promise<void> {
    for (const cluster of (await clustersIn(store)).filter(id => id !== source.clusterId))
      await tolerating(cluster, async () => {
        const reader = await readArchive(store, cluster, { clock: null, signal })
        readers.set(cluster, reader)
        const point = await lastPoint(reader)
        if (point !== null) settings.set(cluster, point.cluster)
        else findingsOf(cluster).unreadable = 'its archive has no readable restore point'
      })
    for (const cluster of named) checkSameApplication(source, settings.get(cluster))
    related = relatedClusters(source, settings)
    for (const [cluster, reader] of readers) {
      if (!isRelated(cluster)) continue
      const findings = findingsOf(cluster)
      await tolerating(cluster, () =>
        readRemovals(
          reader,
          { store, sinceMs: related.get(cluster) ?? 0, signal },
          {
            onDeleted(aggregate) {
              if (holds(aggregate)) findings.deleted.set(aggregateName(aggregate), aggregate)
            },
            onErased: key => void findings.erasedKeys.add(key),
            onDamage(message) {
              findings.unreadable ??= message
            },
          },
        ),
      )
    }
  }

  /** Keys have random ids, so a shared key proves a shared history, even if the cluster wrote another archive. */
  async function readKeyCopy(store: ObjectStore, cluster: string, own: KeyStore): Promise<void> {
    const forgotten: string[] = []
    let sharesKeys = false
    const join = async (page: KnownKeys): Promise<void> => {
      forgotten.push(...page.forgotten)
      sharesKeys ||= page.keys.some(({ id }) => own.find(id) !== undefined)
    }
    const { damaged } = await loadKeyCopy(store, { cluster, into: { join }, signal })
    if (!sharesKeys && !isRelated(cluster)) return
    const findings = findingsOf(cluster)
    for (const reference of forgotten) findings.forgotten.add(reference)
    if (damaged.length > 0) findings.unreadable ??= `${store.location}: ${damaged[0]} is damaged`
  }

  return {
    async findDeletions(history) {
      if (named.includes(history.cluster.clusterId))
        throw new GlynError(
          'INVALID_ARGUMENT',
          `--erasures-from ${history.cluster.clusterId} is the cluster that is being restored, whose erasures always apply. Name another cluster, or omit the option`,
        )
      if (!isCheckedEarly) await checkNamedExist()
      if (archive !== undefined) await readArchives(archive, history)
      return named.flatMap(cluster => [...findingsOf(cluster).deleted.values()])
    },

    async applyErasures(own, source) {
      const keys = init.keys()
      if (keys !== undefined)
        for (const cluster of (await clustersIn(keys)).filter(id => id !== source.clusterId))
          await tolerating(cluster, () => readKeyCopy(keys, cluster, own))
      for (const [cluster, findings] of found) {
        if (keys === undefined && named.includes(cluster) && findings.erasedKeys.size > 0)
          findings.unreadable ??=
            'it has forgotten subjects, and their keys can be destroyed only with --keys'
        // A key that was declared lost is not an erasure.
        findings.forgotten.delete(lostReference(source.scope))
        findLiveKeys(findings, own)
      }
      for (const cluster of named) await own.join({ keys: [], forgotten: [...findingsOf(cluster).forgotten] })
      for (const [cluster, findings] of found) if (!named.includes(cluster)) findLiveKeys(findings, own)
    },

    report() {
      const applied = new Set(named.flatMap(cluster => [...findingsOf(cluster).deleted.keys()]))
      const clusters = [...found]
        .map(([clusterId, { forgottenSubjects, erased, deleted, unreadable }]) => {
          const isApplied = named.includes(clusterId)
          return {
            clusterId,
            restoredFrom: settings.get(clusterId)?.restoredFrom ?? null,
            isApplied,
            forgottenSubjects,
            erased: sortedValues(erased),
            deleted: sortedValues(deleted).filter(one => isApplied || !applied.has(aggregateName(one))),
            areDeletionsKnown: readers.has(clusterId),
            unreadable,
          }
        })
        .filter(one => one.isApplied || one.unreadable !== null || one.erased.length + one.deleted.length > 0)
      return { clusters, unlisted }
    },
  }
}

/** Notes the forgotten subjects that the restored keys can still decrypt. */
function findLiveKeys(findings: Findings, own: KeyStore): void {
  for (const id of findings.erasedKeys) {
    const key = own.find(id)
    if (key?.key != null) findings.forgotten.add(key.subject)
  }
  // The keys of derived subjects, and the links to them, follow those of the people.
  const live = [...findings.forgotten]
    .map(reference =>
      own.keysOf(reference).filter(one => one.key !== null && !isSystemType(one.aggregate.type)),
    )
    .filter(keys => keys.length > 0)
  findings.forgottenSubjects = live.length
  findings.erased.clear()
  for (const { aggregate } of live.flat()) findings.erased.set(aggregateName(aggregate), aggregate)
}

const sortedValues = (byName: ReadonlyMap<string, AggregateKey>): AggregateKey[] =>
  [...byName].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, aggregate]) => aggregate)

function checkNamed({ archive, keys, named }: OtherRemovalsInit, known: readonly string[]): void {
  const unknown = named.find(cluster => !known.includes(cluster))
  if (unknown === undefined) return
  const locations = [archive, keys()].flatMap(store => store?.location ?? [])
  if (locations.length === 0)
    throw new GlynError(
      'INVALID_ARGUMENT',
      '--erasures-from needs an archive or --keys, because a backup file holds one cluster',
    )
  throw new GlynError(
    'ENTITY_NOT_FOUND',
    `--erasures-from ${JSON.stringify(unknown)}: there is no such cluster at ${locations.join(' or ')}. Clusters there: ${known.join(', ') || 'none'}`,
  )
}

function checkSameApplication(source: ClusterSettings, other: ClusterSettings | undefined): void {
  if (other === undefined || (other.topic === source.topic && other.scope === source.scope)) return
  throw new GlynError(
    'CLUSTER_MISMATCH',
    `--erasures-from ${other.clusterId}: that cluster has the topic ${other.topic} and the scope ${other.scope}, so it is not a copy of the restored one. Check the id`,
  )
}
