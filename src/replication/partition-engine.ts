// The seam between a node and whatever commits its partition logs and chooses their leaders: Raft among the nodes
// (`raft-engine.ts`), or a database (`src/log-engine`). Only the assembly of the kernel knows which one runs.
import type { ReplicaId } from '../core/replica-id.ts'
import type { Configuration } from '../raft/configuration.ts'
import type { Raft, RaftStatus } from '../raft/raft.ts'
import type { Snapshot } from '../store/store.ts'
import type { RoleRecord } from './role-history.ts'

/** This node's replica of one partition. After a call that gives it work, the caller must `touch` the partition. */
export type PartitionGroup = Pick<
  Raft,
  | 'propose'
  | 'readIndex'
  | 'transferLeadership'
  | 'changeConfiguration'
  | 'entries'
  | 'replicasAt'
  | 'dropCache'
  | 'configuration'
  | 'isQuiescent'
  | 'status'
>

export interface DatabaseProblem {
  /**
   * - `unreachable`: this node's heartbeats or commits have not succeeded for seconds. It resumes automatically.
   * - `refused`: statements fail until an operator acts, for example because a privilege is missing.
   * - `halted`: a node has found that the database lost confirmed entries.
   */
  readonly kind: 'unreachable' | 'refused' | 'halted'
  readonly message: string
  /** Wall time. */
  readonly sinceMs: number
}

export interface DatabaseHealth {
  /** The display name, without a password. */
  readonly location: string
  readonly problem: DatabaseProblem | null
  /** The age of the oldest snapshot that any session holds, or null if it is unknown. A long one slows commits. */
  readonly oldestSnapshotMs: number | null
  /** True if the server refuses to reveal its identity, so that only a cache can show a restore. */
  readonly isServerUnknown: boolean
  /** Whether the last heartbeat of this member said that it has stopped, and not because of its disk. */
  hasStopped(peerId: string): boolean
}

/** One string for each partition, kept outside its log. Both methods throw UNAVAILABLE. */
export interface LeaderNotes {
  /** Replaces the note. Returns false, and writes nothing, unless this node leads the partition. */
  save(partition: number, note: string): Promise<boolean>
  /** Returns the last note. On a leader, no earlier leader can replace it any more. */
  read(partition: number): Promise<string | null>
}

export interface PartitionEngine {
  readonly id: ReplicaId
  start(): void
  /**
   * Forms a cluster: writes the first entry of new groups in one transaction and opens them. It is called only on a
   * node without a cluster, and a database gives a node its cluster before the engine exists.
   */
  bootstrap(
    groups: readonly { readonly partition: number; readonly configuration: Configuration }[],
    settings: Readonly<Record<string, string>>,
  ): Promise<void>
  partitions(): readonly number[]
  /** Undefined when this node has no replica of the partition. */
  group(partition: number): PartitionGroup | undefined
  status(partition: number): RaftStatus | undefined
  /**
   * Cheaply returns the leader as of the last role change, or undefined if this node has no replica of the partition.
   */
  leaderOf(partition: number): { readonly leader: string | null; readonly term: number } | undefined
  /** Increases whenever a local replica sees a change of leader, voters or learners. */
  revision(): number
  /** Returns the recent role changes and their reasons, oldest first. */
  history(partition: number): readonly RoleRecord[]
  /** Returns how often this node has become a leader since it started. */
  leaderships(): number
  /** Returns how many of a partition's voters must run for it to commit. */
  quorumOf(voters: number): number
  /**
   * True if the engine adds and removes members itself, and every full node has every partition. No replica then moves,
   * and no member is needed for a quorum.
   */
  readonly managesMembers: boolean
  /** Returns the state of the database that commits the log, or null if the nodes commit it. It is cheap. */
  database(): DatabaseHealth | null
  /** True while the database runs on a new server that may have lost commits. Handlers and activities must wait. */
  isServerUnconfirmed(): boolean
  /**
   * False if the cluster may be about to remove this node without its knowledge. It would then miss
   * erasures, so it must not answer from its own copies. With Raft, a removal needs an operator or a replacement.
   */
  isCurrent(): boolean
  /** Throws UNAVAILABLE with the reason, unless {@link isCurrent}. */
  checkCurrent(): void
  /** Null if the engine has no place for notes, so that the voters must keep them. */
  readonly notes: LeaderNotes | null
  /** Schedules a group that has received external work: a proposal, a read or a change. */
  touch(partition: number, options?: { readonly inFlight: number }): void
  /**
   * Deactivates a replica that has moved away, until a leader writes to it again. A silent replica is always safe, and
   * it keeps all its state.
   */
  deactivate(partition: number): void
  /**
   * Gradually deletes an inactive replica's log, once all replicas of its partition are elsewhere. Returns false if the
   * replica is no longer inactive.
   */
  dropLog(partition: number): boolean
  writeSnapshot(snapshot: Snapshot): void
  stop(): Promise<void>
}
