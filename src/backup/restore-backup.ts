// Makes a data directory from a backup: the same history at the same positions, for a new node of a new cluster.
import { open, readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { v7 as uuidv7 } from 'uuid'
import type { ClusterSettings } from '../cluster/cluster-state.ts'
import type { AggregateKey } from '../core/command.ts'
import { GlynError } from '../core/errors.ts'
import type { Log } from '../core/log.ts'
import { controllerPartition, partitionOf } from '../core/partition-of.ts'
import { replicaId } from '../core/replica-id.ts'
import { openDataDirectory } from '../platform/data-directory.ts'
import { clusterSettingsRow } from '../platform/node-settings.ts'
import { restoringName } from '../platform/restoring.ts'
import { bootstrapEntry } from '../raft/bootstrap-entry.ts'
import { encodeConfiguration } from '../raft/configuration.ts'
import type { Entry } from '../raft/entry.ts'
import { entryBytes } from '../raft/entry-bytes.ts'
import { type DirectoryLock, lockDirectory } from '../store/directory-lock.ts'
import { hashEntry } from '../store/hash-entry.ts'
import type { KeyStore } from '../store/key-store.ts'
import type { LocalStore, PartitionWrite } from '../store/store.ts'
import { syncDirectory } from '../store/sync-directory.ts'
import type { BackupHeader, BackupSummary } from './backup-contents.ts'
import { chainEntries, removedPayload, restoredPayload } from './own-entries.ts'
import { readBackup } from './read-backup.ts'
import { removeAgain } from './removed-again.ts'

/** Bytes of entries in one transaction. */
const writeBytes = 4 * 1024 * 1024

export interface RestoreOptions {
  readonly log: Log
  readonly signal: AbortSignal
  readonly onProgress?: (header: BackupHeader, entries: number) => void
  /** The keys of encrypted data, by the id of the cluster that the backup is of. */
  readonly loadKeys?: (cluster: string, into: KeyStore) => Promise<unknown>
}

export interface RestoreSummary extends BackupSummary {
  /** Of the new cluster, which has one node so far. */
  readonly clusterId: string
  readonly peerId: string
}

/**
 * All or nothing: until everything is durable the directory says that it is half a backup, and no node starts on it. An
 * interrupted restore begins anew in the same directory. The node is nobody that was there before: its identity, its storage
 * and its cluster are new, so that it can vote in nobody's name (rule R9) and meets the old cluster as a stranger. Throws
 * INVALID_ARGUMENT for a directory that is not empty, ALREADY_RUNNING, FILE_DAMAGED, STORE_FULL and those of the store;
 * what was made is taken away again then.
 */
export async function restoreBackup(
  source: AsyncIterable<Uint8Array>,
  name: string,
  directory: string,
  options: RestoreOptions,
): Promise<RestoreSummary> {
  const lock = lockDirectory(directory)
  try {
    await begin(directory, name)
    try {
      const summary = await fill(source, name, directory, { ...options, lock })
      await finish(directory)
      return summary
    } catch (error) {
      await takeBack(directory, options.log)
      throw error
    }
  } finally {
    lock.release()
  }
}

/** Files of the lock. */
const isOfLock = (file: string): boolean => /^lock(-journal|-wal|-shm)?$/.test(file)
/** Files that a restore makes. */
const isOurs = (file: string): boolean =>
  /^((glyn|keys)\.db(-wal|-shm|-journal)?|keys\.bin|identity\.key(\..*\.tmp)?)$/.test(file)

async function begin(directory: string, name: string): Promise<void> {
  const found = (await readdir(directory)).filter(file => !isOfLock(file))
  if (found.includes(restoringName)) await clear(directory)
  else if (found.length > 0) {
    const text = `${directory} is not empty: it holds ${found.slice(0, 3).join(', ')}; a restore makes a new data directory`
    throw new GlynError('INVALID_ARGUMENT', text)
  }
  const mark = await open(join(directory, restoringName), 'w', 0o600)
  try {
    await mark.writeFile(`${JSON.stringify({ restoring: name, begun: new Date().toISOString() })}\n`)
    await mark.sync()
  } finally {
    await mark.close()
  }
  syncDirectory(directory)
}

async function clear(directory: string): Promise<void> {
  for (const file of await readdir(directory)) if (isOurs(file)) await rm(join(directory, file))
}

/** Where that fails, too, the directory goes on saying that it is half a backup. */
async function takeBack(directory: string, log: Log): Promise<void> {
  try {
    await clear(directory)
    await finish(directory)
  } catch (error) {
    log.warn({ error: String(error) }, `restore: what was made in ${directory} could not be taken away`)
  }
}

/** From now on what lies there is what it is. */
async function finish(directory: string): Promise<void> {
  syncDirectory(directory)
  await rm(join(directory, restoringName))
  syncDirectory(directory)
}

async function fill(
  source: AsyncIterable<Uint8Array>,
  name: string,
  directory: string,
  options: RestoreOptions & { readonly lock: DirectoryLock },
): Promise<RestoreSummary> {
  const { lock, log } = options
  const opened = await openDataDirectory(directory, log, { lock, isRestoring: true })
  try {
    const { store, identity } = opened
    const { peerId } = identity
    const own = { store, peerId, clusterId: uuidv7(), timeMs: Date.now() }
    const summary = await fillStore(source, name, { ...options, ...own })
    await options.loadKeys?.(summary.cluster.clusterId, opened.keys)
    return summary
  } finally {
    await opened.close()
  }
}

/** Makes an empty store that of the only node of a new cluster, which begins with what the backup holds. */
export async function fillStore(
  source: AsyncIterable<Uint8Array>,
  name: string,
  options: Omit<RestoreOptions, 'log'> & {
    readonly store: LocalStore
    readonly peerId: string
    readonly clusterId: string
    readonly timeMs: number
  },
): Promise<RestoreSummary> {
  const { store, peerId, clusterId, timeMs, signal, onProgress } = options
  const ends = new Map<number, Entry>()
  const writer = createWriter(store)
  let header: BackupHeader | null = null
  let count = 0
  for await (const part of readBackup(source, name)) {
    signal.throwIfAborted()
    if (part.type === 'header') header = part.header
    else if (part.type === 'entries') {
      const last = part.entries.at(-1)
      if (last !== undefined) ends.set(part.partition, last)
      await writer.add(part.partition, part.entries)
      count += part.entries.length
      if (header !== null) onProgress?.(header, count)
    } else {
      await writer.flush()
      const voter = replicaId({ peerId, storageId: store.storageId })
      const cluster = restoredSettings(part.summary)
      const removed = Map.groupBy(part.summary.removedLater?.aggregates ?? [], aggregate =>
        partitionOf(aggregate, cluster.partitions),
      )
      const partitions = Array.from({ length: cluster.partitions + 1 }, (_, partition) =>
        firstOwnEntries(partition, {
          last: ends.get(partition),
          removed: removed.get(partition) ?? [],
          ...{ voter, store, timeMs },
        }),
      )
      await store.write({
        partitions,
        snapshots: [],
        settings: clusterSettingsRow({ ...cluster, clusterId }),
      })
      await removeAgain(
        store,
        new Map(partitions.map(({ partition, entries }) => [partition, entries.at(-1)?.index ?? 0])),
      )
      return { ...part.summary, clusterId, peerId }
    }
  }
  throw new GlynError('FILE_DAMAGED', `${name}: it has no end`)
}

/**
 * The order of events goes on where the backup ends at a restore point: nodes write no cuts while that is made, so it has all that its cuts
 * name. Without one, cuts may name entries that are not in the backup, and another list begins when somebody asks for the order.
 */
function restoredSettings({ cluster, restorePoint }: BackupSummary): ClusterSettings {
  const { cuts, ...settings } = cluster
  return cuts === undefined || restorePoint?.isMade !== true ? settings : { ...settings, cuts }
}

/**
 * After the history, in a term that nobody of the old cluster has led it in: the node is its only voter. The controller begins
 * anew, because its history is that of the old cluster's nodes.
 */
function firstOwnEntries(
  partition: number,
  {
    last,
    removed,
    voter,
    store,
    timeMs,
  }: {
    readonly last: Entry | undefined
    /** Aggregates that were deleted later. */
    readonly removed: readonly AggregateKey[]
    readonly voter: string
    readonly store: LocalStore
    readonly timeMs: number
  },
): PartitionWrite {
  const configuration = { voters: [voter], learners: [] }
  if (partition === controllerPartition || last === undefined) {
    const entry = bootstrapEntry({ configuration, hashEntry })
    return { partition, hardState: { term: 1, vote: null, commit: 1 }, truncateFrom: null, entries: [entry] }
  }
  const term = last.term + 1
  const entries = chainEntries(last, [
    { term, kind: 'config', payload: encodeConfiguration(configuration) },
    { term, kind: 'command', payload: restoredPayload(store, partition, { lastIndex: last.index, timeMs }) },
    ...removed.flatMap(aggregate => {
      const payload = removedPayload(store, aggregate, { partition, throughIndex: last.index, timeMs })
      return payload === null ? [] : [{ term, kind: 'command' as const, payload }]
    }),
  ])
  const commit = last.index + entries.length
  return { partition, hardState: { term, vote: null, commit }, truncateFrom: null, entries }
}

/** Few large transactions, over all partitions whose entries come: each of them is synced. */
function createWriter(store: LocalStore): {
  add(partition: number, entries: readonly Entry[]): Promise<void>
  flush(): Promise<void>
} {
  let gathered = new Map<number, Entry[]>()
  let bytes = 0

  async function flush(): Promise<void> {
    const partitions = [...gathered].flatMap(([partition, entries]) => {
      const last = entries.at(-1)
      if (last === undefined) return []
      const hardState = { term: last.term, vote: null, commit: last.index }
      return [{ partition, hardState, truncateFrom: null, entries }]
    })
    gathered = new Map()
    bytes = 0
    if (partitions.length > 0) await store.write({ partitions, snapshots: [], settings: {} })
  }

  return {
    flush,
    async add(partition, entries) {
      const known = gathered.get(partition)
      if (known === undefined) gathered.set(partition, [...entries])
      else known.push(...entries)
      for (const entry of entries) bytes += entryBytes(entry)
      if (bytes >= writeBytes) await flush()
    },
  }
}
