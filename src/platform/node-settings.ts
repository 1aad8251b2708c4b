// What a node remembers of itself and its cluster beside the log: settings of the local store.
import type { ClusterNode, ClusterSettings } from '../cluster/cluster-state.ts'
import { noPromise, type PromiseRecord } from '../cluster/forming.ts'
import type { Log } from '../core/log.ts'
import { archiveSetting } from '../store/check-write.ts'
import type { ReadEntry } from '../store/shared-log.ts'
import type { LocalStore } from '../store/store.ts'

const clusterSetting = 'cluster'
const contactsSetting = 'contacts'
const listenSetting = 'listen'
const historySetting = 'history'
const removedSetting = 'removed'
const formingSetting = 'forming'
const promiseSetting = 'promise'
const formedAloneSetting = 'formedAlone'
const secondClusterSetting = 'secondCluster'
const newestReadSetting = 'newestRead'
const readySetting = 'ready'
const recoverySetting = 'recovery'
const verificationSetting = 'archiveVerification'

/** Undefined for a node that belongs to no cluster yet. */
export function readClusterSettings(store: Pick<LocalStore, 'settings'>): ClusterSettings | undefined {
  const text = store.settings().get(clusterSetting)
  return text === undefined ? undefined : (JSON.parse(text) as ClusterSettings)
}

export const clusterSettingsRow = (settings: ClusterSettings): Readonly<Record<string, string>> => ({
  [clusterSetting]: JSON.stringify(settings),
})

/** Of a cluster that a node formed because it was told of no other one: maybe by mistake. */
export const formedAloneRow = { [formedAloneSetting]: 'true' }
export const hasFormedAlone = (store: Pick<LocalStore, 'settings'>): boolean =>
  store.settings().has(formedAloneSetting)

/** Why the cluster of this node takes no commands: it was begun beside an older one. Undefined: it takes them. */
export const readSecondCluster = (store: Pick<LocalStore, 'settings'>): string | undefined =>
  store.settings().get(secondClusterSetting)

export async function rememberSecondCluster(store: LocalStore, reason: string): Promise<void> {
  await store.write({ partitions: [], snapshots: [], settings: { [secondClusterSetting]: reason } })
}

/** The cluster was meant to be one of its own: from now on nobody can say that it is a mistake. */
export async function keepSecondCluster(store: LocalStore): Promise<void> {
  const settings = { [secondClusterSetting]: null, [formedAloneSetting]: null }
  await store.write({ partitions: [], snapshots: [], settings })
}

/** With the members as the joining node was told them: until its own copy of the log has come, it knows nobody else. */
export async function writeClusterSettings(
  store: LocalStore,
  settings: ClusterSettings,
  nodes: readonly ClusterNode[] = [],
): Promise<void> {
  const rows = { ...clusterSettingsRow(settings), [contactsSetting]: JSON.stringify(nodes) }
  await store.write({ partitions: [], snapshots: [], settings: rows })
}

/** What a node that waits to form a cluster with others has promised them: see `cluster/forming.ts`. */
export function readPromise(store: Pick<LocalStore, 'settings'>): PromiseRecord {
  const text = store.settings().get(promiseSetting)
  return text === undefined ? noPromise : (JSON.parse(text) as PromiseRecord)
}

export async function rememberPromise(store: LocalStore, record: PromiseRecord): Promise<void> {
  const settings = { [promiseSetting]: JSON.stringify(record) }
  await store.write({ partitions: [], snapshots: [], settings })
}

/** Before a shared store is claimed: a start that is cut off after that finds that the claim was its own. */
export async function rememberForming(store: LocalStore, clusterId: string): Promise<void> {
  await store.write({ partitions: [], snapshots: [], settings: { [formingSetting]: clusterId } })
}

/** The cluster that this node formed, or was about to form, on a shared store. */
export const readForming = (store: Pick<LocalStore, 'settings'>): string | undefined =>
  store.settings().get(formingSetting)

/** How far this node has read a shared store, by partition: that may lose events while the node is stopped. */
export const readNewestRead = (store: Pick<LocalStore, 'settings'>): ReadonlyMap<number, ReadEntry> =>
  new Map(JSON.parse(store.settings().get(newestReadSetting) ?? '[]') as [number, ReadEntry][])

export async function rememberNewestRead(
  store: LocalStore,
  newest: ReadonlyMap<number, ReadEntry>,
): Promise<void> {
  const settings = { [newestReadSetting]: JSON.stringify([...newest]) }
  await store.write({ partitions: [], snapshots: [], settings })
}

/** The members at the time when this node joined. */
export function readContacts(store: LocalStore): readonly ClusterNode[] {
  const text = store.settings().get(contactsSetting)
  return text === undefined ? [] : (JSON.parse(text) as readonly ClusterNode[])
}

/** That this identity was removed is remembered: a later start says so at once, also when nobody can be reached. */
export async function rememberRemoval(store: LocalStore, clusterId: string): Promise<void> {
  await store.write({ partitions: [], snapshots: [], settings: { [removedSetting]: clusterId } })
}

/** The cluster that this identity was removed from; undefined while it belongs to one, or to none yet. */
export const readRemoval = (store: Pick<LocalStore, 'settings'>): string | undefined =>
  store.settings().get(removedSetting)

/** Where this node has seen the archive of its cluster: what is empty there later is another disk, or none. */
export const readSeenArchive = (store: Pick<LocalStore, 'settings'>): string | undefined =>
  store.settings().get(archiveSetting)

/** The progress of the archive's verification, as the writer last sent it. */
export function readVerification<Progress>(store: Pick<LocalStore, 'settings'>): Progress | null {
  const text = store.settings().get(verificationSetting)
  return text === undefined ? null : (JSON.parse(text) as Progress)
}

export async function rememberVerification(store: LocalStore, progress: object): Promise<void> {
  const settings = { [verificationSetting]: JSON.stringify(progress) }
  await store.write({ partitions: [], snapshots: [], settings })
}

/** For each partition with offloaded events, the index of the last offloaded entry. */
export function offloadedThrough(
  store: Pick<LocalStore, 'settings' | 'archivable'>,
): ReadonlyMap<number, number> {
  const through = new Map<number, number>()
  const partitions = readClusterSettings(store)?.partitions ?? 0
  for (let partition = 1; partition <= partitions; partition += 1) {
    const last = store.archivable?.lastArchived(partition)
    if (last !== undefined) through.set(partition, last.lastIndex)
  }
  return through
}

/** Once events are offloaded, the stored location says where they are, and only {@link moveArchive} changes it. */
export async function rememberArchive(store: LocalStore, location: string): Promise<void> {
  if (readSeenArchive(store) === undefined || offloadedThrough(store).size === 0)
    await moveArchive(store, location)
}

export async function moveArchive(store: LocalStore, location: string): Promise<void> {
  await store.write({ partitions: [], snapshots: [], settings: { [archiveSetting]: location } })
}

/** This node has been ready once: it had its replicas, and its queries had caught up. */
export async function rememberReady(store: LocalStore): Promise<void> {
  await store.write({ partitions: [], snapshots: [], settings: { [readySetting]: 'yes' } })
}

export const isReadyBefore = (store: Pick<LocalStore, 'settings'>): boolean =>
  store.settings().has(readySetting)

/** Names the history that queries read: the cluster's, until some of it was lost and the rest recovered. */
export const readHistory = (store: LocalStore, clusterId: string): string =>
  store.settings().get(historySetting) ?? clusterId

/** What this node was told when it joined is out of date then, too. */
export const recoveredHistoryRow = (
  clusterId: string,
  { timeMs, caller = 'somebody' }: { readonly timeMs: number; readonly caller?: string },
): Readonly<Record<string, string | null>> => ({
  [recoverySetting]: JSON.stringify({ caller, time: new Date(timeMs).toISOString() }),
  [historySetting]: `${clusterId}, recovered ${new Date(timeMs).toISOString()}`,
  [contactsSetting]: null,
  // On purpose this time.
  [formedAloneSetting]: null,
  [secondClusterSetting]: null,
})

/**
 * With `/tcp/0` the system picks a port. The same one is asked for after a restart, so that the others find the node
 * where they left it. Keyed by the wish: another wish is a new choice.
 */
export function rememberedListen(store: LocalStore, wish: readonly string[]): readonly string[] | undefined {
  const text = store.settings().get(listenSetting)
  if (text === undefined) return undefined
  const remembered = JSON.parse(text) as {
    readonly wish: readonly string[]
    readonly listen: readonly string[]
  }
  return remembered.wish.join() === wish.join() ? remembered.listen : undefined
}

export async function rememberListen(
  store: LocalStore,
  choice: { readonly wish: readonly string[]; readonly listen: readonly string[] },
): Promise<void> {
  await store.write({ partitions: [], snapshots: [], settings: { [listenSetting]: JSON.stringify(choice) } })
}

/** The audit of a recovery: nobody but the node has a log that is kept, so it tells of it at its next start, once. */
export async function tellRecovery(store: LocalStore, log: Log): Promise<void> {
  const text = store.settings().get(recoverySetting)
  if (text === undefined) return
  const { caller, time } = JSON.parse(text) as { readonly caller: string; readonly time: string }
  log.warn(
    { audit: 'recover', caller, time },
    `audit: ${caller} recovered this cluster from what was left of it, at ${time}`,
  )
  await store.write({ partitions: [], snapshots: [], settings: { [recoverySetting]: null } })
}
