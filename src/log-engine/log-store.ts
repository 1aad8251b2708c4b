// The internal port for a database that commits the partition logs and decides who leads. Its adapters are for
// PostgreSQL, for a Store and for memory.
import type { ClusterNode, ClusterSettings } from '../cluster/cluster-state.ts'
import { hasCode } from '../core/errors.ts'
import type { ReplicaId } from '../core/partitions/replica-id.ts'
import type { Entry } from '../raft/entry.ts'

/** The index and the hash of a log's last entry. Terms can be reused after a failover, so only the hash identifies it. */
export type LogEnd = Pick<Entry, 'index' | 'hash'>

/** The single row that says which cluster the database belongs to. */
export interface ClusterRow {
  /** The settings at formation. Later changes are only in the controller's log. */
  readonly settings: ClusterSettings
  /** Why the cluster must not write until an operator decides, or null. */
  readonly halt: string | null
  /** The id of the key store that the cluster uses, or null if it has never had one. */
  readonly keyStore: string | null
}

/** A partition's row. Partition 0 is the controller. */
export interface PartitionRow {
  readonly partition: number
  readonly term: number
  /** Null before the first takeover, and after a release. */
  readonly leader: ReplicaId | null
  readonly end: LogEnd
}

/** What a node says about itself in each heartbeat. The store keeps it as JSON, and does not interpret it. */
export interface NodeReport {
  readonly node: ClusterNode
  /**
   * Only a `running` node gets partitions. A `stalled` node has waited for its disk for seconds, or cannot commit
   * although others can. A `stopped` node has sent its last heartbeat.
   */
  readonly phase: 'running' | 'stalled' | 'stopping' | 'stopped'
  /** The number of confirmed entries that the node's cache lacks, for each partition that lacks any. */
  readonly lag: Readonly<Record<string, number>>
  /** True if the cluster has other live nodes, and this node reaches none of them over the mesh. */
  readonly isCutOff: boolean
  /** The permanent error with which the database currently refuses this node's statements. */
  readonly refusal?: string
  /** Set if the node's commits or reads have not succeeded for seconds. */
  readonly isBlocked?: boolean
  /** Set if the node stops because its disk has failed. */
  readonly hasFailed?: boolean
  /** A reading of the node's stamp clock, once that has started. */
  readonly stamp?: number
}

export interface NodeRow {
  readonly id: ReplicaId
  /** Starts at 1, and rises by one with each heartbeat. */
  readonly counter: number
  readonly report: NodeReport
}

/**
 * One consistent view of the database. The statement that read it also wrote, so its commit confirms that everything in
 * the view is durable, on the synchronous standbys too.
 */
export interface ConfirmedView {
  readonly clusterId: string
  readonly halt: string | null
  /**
   * The server's system identifier and timeline: as recorded at formation or by `confirmServer`, and as they are now.
   * Null if the server refuses to reveal them.
   */
  readonly server: { readonly recorded: string | null; readonly current: string | null }
  /** The age of the oldest snapshot that any session holds, or null if there is none or it is unknown. */
  readonly oldestSnapshotMs: number | null
  /** Ordered by partition. */
  readonly partitions: readonly PartitionRow[]
  /** The caller's own row may be as it was before the heartbeat, so it may be missing after the first one. */
  readonly nodes: readonly NodeRow[]
}

/** A leader's claim to a partition. It holds while the row has this term and this leader, and the cluster is not halted. */
export interface Fence {
  readonly partition: number
  readonly term: number
  readonly leader: ReplicaId
}

export interface Append {
  readonly partition: number
  readonly term: number
  /** The end that the row must have. */
  readonly after: LogEnd
  /** Consecutive entries of `term` that follow `after`. Without entries, the append only confirms the leadership. */
  readonly entries: readonly Entry[]
}

/** A change of a partition's leader. */
export interface Assignment {
  readonly clusterId: string
  readonly partition: number
  /** The term that the row must have. */
  readonly term: number
  /** The caller for a takeover, its successor for a transfer, and null for a release. */
  readonly leader: ReplicaId | null
}

/** The entries with `after` < index <= `through`. Callers ask only for entries that a view has confirmed. */
export interface EntryRange {
  readonly partition: number
  readonly after: number
  readonly through: number
  /**
   * If set, the range is empty unless the server that answers has this entry. A replaced primary may still answer, with
   * entries that continue the cache but were never confirmed.
   */
  readonly confirmed?: LogEnd
}

/**
 * Every method is atomic, and settles within the adapter's deadline. A method that writes resolves only when its commit
 * is durable. No method resends a write. On a Store, the deadline
 * is that of each read and write, and a halt reaches the partitions one by one.
 *
 * Methods reject with a GlynError. UNAVAILABLE is transient, and leaves the result of a write unknown: the write may
 * even take effect later. Any other code is permanent, such as a missing privilege or table: nothing was written, and
 * the same call fails again until an operator acts. See {@link isTransient}.
 */
export interface LogStore {
  /** The display name, without a password. */
  readonly location: string
  /** Returns undefined if no cluster has been formed. It changes nothing, even in an empty database. */
  cluster(): Promise<ClusterRow | undefined>
  /**
   * Forms the cluster unless it exists, and returns the row of whichever caller won. The partitions 0 to
   * `settings.partitions` each start with the entry `first`, in term 1 and without a leader.
   */
  form(settings: ClusterSettings, first: Entry): Promise<ClusterRow>
  /** Returns a view without announcing a node. A starting node fills its cache up to it. */
  confirm(): Promise<ConfirmedView>
  /**
   * Inserts the node's row, or raises its counter and replaces its report. If the database has another cluster id, it
   * writes no row, and the caller uses only the view's `clusterId`. It works during a halt, and must not wait behind
   * the node's other statements.
   */
  heartbeat(clusterId: string, id: ReplicaId, report: NodeReport): Promise<ConfirmedView>
  /** Deletes the rows of removed nodes. Unknown ids are ignored. */
  deleteNodes(ids: readonly ReplicaId[]): Promise<void>
  /**
   * Commits one turn of a leader, with at most one append for each partition. An append takes effect only if its
   * {@link Fence} holds and the row ends with `after`. Returns the partitions whose appends took effect. An append
   * without entries must write too, because a replaced primary can still answer reads. A call without appends
   * writes nothing, and shows whether a commit could run. No other call may take the connection that this one needs.
   */
  commit(leader: ReplicaId, appends: readonly Append[]): Promise<ReadonlySet<number>>
  /**
   * Raises the term by one and sets the leader, which fences every statement of an earlier term. Returns the new row,
   * whose end is thereby confirmed. Returns undefined if the row has another term, or the cluster is halted or has
   * another id, and also if a later assignment has overtaken this one. It must not wait indefinitely for a frozen client that has locked the row.
   */
  assign(assignment: Assignment): Promise<PartitionRow | undefined>
  /**
   * Returns the first entries of each range, in order and by partition. Each range is cut after the entry with which
   * its payloads reach `bytesMax`, so it has at least one entry unless the database lacks it. A cut may fall anywhere:
   * the caller joins the entries that belong together. There is at most one range for each partition.
   */
  read(ranges: readonly EntryRange[], bytesMax: number): Promise<ReadonlyMap<number, readonly Entry[]>>
  /** Replaces the checkpoints of the partition's handlers. Returns false, and writes nothing, unless the fence holds. */
  saveNote(fence: Fence, note: string): Promise<boolean>
  /** Returns the partition's last note, or null. */
  note(partition: number): Promise<string | null>
  /**
   * Replaces commands with these `removed` entries, and deletes their readable copies. A committed tombstone has ordered
   * the removal, so it needs no fence: a row is replaced if it is a command with the same index and hash.
   */
  removeEntries(partition: number, removed: readonly Entry[]): Promise<void>
  /** Halts the cluster if it has this id. An earlier reason is kept. */
  halt(clusterId: string, reason: string): Promise<void>
  /** Records that this server has the cluster's complete log. */
  confirmServer(server: string): Promise<void>
  /** Records the id of the key store unless the cluster has one, and returns the recorded id. */
  bindKeyStore(id: string): Promise<string>
  /**
   * Converts what earlier releases have written into the form that nodes read. A starting node calls it once no older
   * member runs, with the entries that its cache lacks. It is idempotent. An adapter with only one form omits it.
   */
  readonly convert?: (clusterId: string, uncached: readonly EntryRange[]) => Promise<void>
  /** Says in a sentence what the nodes' statements wait for on the server, such as a lock. Returns null if nothing is visible. */
  findObstacle(): Promise<string | null>
  /** Rejects the pending calls, and closes the connections. It is idempotent. */
  close(): Promise<void>
}

/** Whether a later call may succeed although no operator acts. The result of the failed call is then unknown. */
export const isTransient = (error: unknown): boolean => hasCode(error, 'UNAVAILABLE')
