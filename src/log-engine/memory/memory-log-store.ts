// A LogStore on plain objects, for tests and the simulator. Every call takes effect before it returns.
import { GlynError } from '../../core/errors.ts'
import type { ReplicaId } from '../../core/partitions/replica-id.ts'
import type { Entry } from '../../raft/entry.ts'
import { isSameEnd } from '../log-end.ts'
import type {
  ClusterRow,
  ConfirmedView,
  EntryRange,
  Fence,
  LogStore,
  NodeRow,
  PartitionRow,
} from '../log-store.ts'
import { noClusterError } from '../no-cluster-error.ts'

export interface MemoryPartition {
  term: number
  leader: ReplicaId | null
  note: string | null
  /** The entry with index `n` is at position `n - 1`. */
  readonly log: Entry[]
}

/** The content of a database, which all its nodes share. `structuredClone` makes a backup of it. */
export interface MemoryLogTables {
  cluster: ClusterRow | undefined
  /** The position is the number of the partition. */
  partitions: MemoryPartition[]
  nodes: Map<ReplicaId, NodeRow>
  recordedServer: string | null
  /** Change it to emulate a failover or a restore. */
  currentServer: string | null
}

export const createMemoryLogTables = (): MemoryLogTables => ({
  cluster: undefined,
  partitions: [],
  nodes: new Map(),
  recordedServer: null,
  currentServer: 'memory/1',
})

/** Returns one node's connection to the tables. */
export function createMemoryLogStore(tables: MemoryLogTables): LogStore {
  let isClosed = false

  function checkOpen(): void {
    if (isClosed) throw new GlynError('UNAVAILABLE', 'store memory: it is closed')
  }

  function cluster(): ClusterRow {
    checkOpen()
    if (tables.cluster === undefined)
      throw new GlynError('CLUSTER_MISMATCH', 'store memory: it has no cluster')
    return tables.cluster
  }

  const isCurrent = (clusterId: string): boolean => cluster().settings.clusterId === clusterId

  function view(): ConfirmedView {
    const { settings, halt } = cluster()
    return {
      clusterId: settings.clusterId,
      halt,
      server: { recorded: tables.recordedServer, current: tables.currentServer },
      oldestSnapshotMs: null,
      partitions: tables.partitions.map(rowOf),
      nodes: [...tables.nodes.values()],
    }
  }

  function fenced({ partition, term, leader }: Fence): MemoryPartition | undefined {
    const found = tables.partitions[partition]
    return cluster().halt === null && found?.term === term && found.leader === leader ? found : undefined
  }

  function readRange(
    { partition, after, through, confirmed }: EntryRange,
    bytesMax: number,
  ): readonly Entry[] {
    const log = tables.partitions[partition]?.log ?? []
    const found = confirmed && log[confirmed.index - 1]
    if (confirmed !== undefined && (found === undefined || !isSameEnd(found, confirmed))) return []
    let end = after
    for (let bytes = 0; end < through && bytes < bytesMax; end += 1) bytes += log[end]?.payload.length ?? 0
    return log.slice(after, end)
  }

  return {
    location: 'memory',
    async cluster() {
      checkOpen()
      return tables.cluster
    },
    async form(settings, first) {
      checkOpen()
      if (tables.cluster !== undefined) return tables.cluster
      if (tables.partitions.length > 0) throw noClusterError('memory')
      const empty = (): MemoryPartition => ({ term: 1, leader: null, note: null, log: [first] })
      tables.partitions = Array.from({ length: settings.partitions + 1 }, empty)
      tables.recordedServer = tables.currentServer
      tables.cluster = { settings, halt: null, keyStore: null }
      return tables.cluster
    },
    confirm: async () => view(),
    async heartbeat(clusterId, id, report) {
      const counter = (tables.nodes.get(id)?.counter ?? 0) + 1
      if (isCurrent(clusterId)) tables.nodes.set(id, { id, counter, report })
      return view()
    },
    async deleteNodes(ids) {
      checkOpen()
      for (const id of ids) tables.nodes.delete(id)
    },
    async commit(leader, appends) {
      const advanced = new Set<number>()
      for (const { partition, term, after, entries } of appends) {
        const found = fenced({ partition, term, leader })
        if (found === undefined || !isSameEnd(rowOf(found, partition).end, after)) continue
        // A payload may be a view of a buffer that its owner reuses.
        for (const entry of entries) found.log.push({ ...entry, payload: Uint8Array.from(entry.payload) })
        advanced.add(partition)
      }
      return advanced
    },
    async assign({ clusterId, partition, term, leader }) {
      const found = tables.partitions[partition]
      if (!isCurrent(clusterId) || cluster().halt !== null || found?.term !== term) return undefined
      found.term += 1
      found.leader = leader
      return rowOf(found, partition)
    },
    async read(ranges, bytesMax) {
      checkOpen()
      return new Map(ranges.map(range => [range.partition, readRange(range, bytesMax)]))
    },
    async saveNote(fence, note) {
      const found = fenced(fence)
      if (found !== undefined) found.note = note
      return found !== undefined
    },
    async note(partition) {
      checkOpen()
      return tables.partitions[partition]?.note ?? null
    },
    async removeEntries(partition, removed) {
      checkOpen()
      const log = tables.partitions[partition]?.log ?? []
      for (const entry of removed) {
        const stored = log[entry.index - 1]
        if (stored?.kind === 'command' && isSameEnd(stored, entry)) log[entry.index - 1] = entry
      }
    },
    async halt(clusterId, reason) {
      if (isCurrent(clusterId)) tables.cluster = { ...cluster(), halt: cluster().halt ?? reason }
    },
    async confirmServer(server) {
      checkOpen()
      tables.recordedServer = server
    },
    async bindKeyStore(id) {
      const keyStore = cluster().keyStore ?? id
      tables.cluster = { ...cluster(), keyStore }
      return keyStore
    },
    findObstacle: async () => null,
    async close() {
      isClosed = true
    },
  }
}

function rowOf({ term, leader, log }: MemoryPartition, partition: number): PartitionRow {
  const last = log.at(-1)
  if (last === undefined)
    throw new GlynError('STORE_CORRUPT', `store memory: partition ${partition} is empty`)
  return { partition, term, leader, end: { index: last.index, hash: last.hash } }
}
