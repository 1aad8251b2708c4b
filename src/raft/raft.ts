// The consensus interface: a deterministic state machine without I/O, clock or promises, modelled on etcd's RawNode.
//
// After calling `tick`, `step`, `propose` or another input, the driver processes `ready()` while `hasReady()` is true:
// 1. Send `messages` immediately.
// 2. Make `persist` durable (one write at a time), call `persisted()`, and then send `persist.messages`.
// 3. Act on `committed`, `reads` and `role`.
import type { Random } from '../core/clock.ts'
import type { GroupStatus, ReplicaProgress } from '../core/partitions/group-status.ts'
import type { ReplicaId } from '../core/partitions/replica-id.ts'
import type { Configuration, ConfigurationEntry } from './configuration.ts'
import type { Entry, HashEntry } from './entry.ts'
import type { RaftMessage } from './message.ts'

/** The current role of a replica. */
export type Role = GroupStatus['role']

export interface HardState {
  readonly term: number
  /** The candidate that this replica voted for in `term`. */
  readonly vote: ReplicaId | null
  /** A lower bound of the commit index. It is persisted with other writes and never triggers one. */
  readonly commit: number
}

/** Reads the durable part of the log synchronously. It is never asked for entries that are not durable yet. */
export interface LogReader {
  /** Entries from..to inclusive, stopping before `bytesMax` is exceeded, but at least one. */
  entries(from: number, to: number, bytesMax: number): readonly Entry[]
  /** Undefined when there is no such entry. */
  term(index: number): number | undefined
  /** Also returns undefined within a run of removed entries. */
  hash(index: number): Uint8Array | undefined
}

/** The index and term of a log's last entry. */
export interface LogEnd {
  readonly index: number
  readonly term: number
}

export interface RaftOptions {
  /** Election timeouts are drawn from [electionTicks, 2 × electionTicks). */
  readonly electionTicks: number
  readonly heartbeatTicks: number
  /** Lets idle replicas quiesce. The driver must then report unreachable nodes. Defaults to false. */
  readonly quiesces?: boolean
  /** The size limit of one append message. */
  readonly appendBytesMax: number
  /** The limits on appends in flight to one follower. */
  readonly inflightAppendsMax: number
  readonly inflightBytesMax: number
  /** Past this many bytes of uncommitted entries a proposal is refused with `overloaded`. */
  readonly uncommittedBytesMax: number
  /**
   * A replicating follower that lags by at most this many entries is caught up, and may be promoted or take over.
   * Defaults to 1,000.
   */
  readonly caughtUpEntriesMax?: number
  /**
   * If true, a lagging follower that is not needed for a quorum gets entries only through {@link Raft.sendCopy}.
   * Defaults to false.
   */
  readonly pacesCopies?: boolean
}

export interface RaftInit {
  readonly id: ReplicaId
  readonly hardState: HardState
  /** The index of the last durable entry, or 0 for an empty log. */
  readonly lastIndex: number
  /** Every configuration in the durable log, oldest first. */
  readonly configurations: readonly ConfigurationEntry[]
  readonly log: LogReader
  /**
   * The end of the log that this replica discarded when the partition moved away, or null. Until the new log reaches
   * it, the replica does not campaign, and votes as if it still had the old log, because other replicas relied on those
   * entries.
   */
  readonly formerEnd: LogEnd | null
  readonly hashEntry: HashEntry
  /** Returns whether an entry was proposed together with the next one. Defaults to false for all entries. */
  readonly isWithNext?: (entry: Entry) => boolean
  readonly random: Random
  readonly options: RaftOptions
}

export interface Persist {
  /** Null if unchanged. */
  readonly hardState: HardState | null
  /** If not null, delete all entries from this index on before appending, in the same transaction. */
  readonly truncateFrom: number | null
  readonly entries: readonly Entry[]
  /** To be sent only after the write is durable. */
  readonly messages: readonly RaftMessage[]
}

export interface ConfirmedRead {
  readonly context: number
  /**
   * Serve the read from a state that includes this index. Null means that leadership was lost and the read must be
   * retried.
   */
  readonly index: number | null
}

export interface RoleChange {
  readonly role: Role
  readonly term: number
  readonly leader: ReplicaId | null
  /** True once a leader has committed an entry of its own term, so that its state is complete. */
  readonly canServe: boolean
  /** The reason to log, such as `election timeout` or `lost its majority`. */
  readonly reason: string
}

export interface Ready {
  readonly messages: readonly RaftMessage[]
  /** Null when there is nothing to write or a write is outstanding. */
  readonly persist: Persist | null
  /**
   * The entries that are newly committed and also durable locally. Each index is reported once. Entries up to the
   * commit index in `RaftInit.hardState` count as already reported.
   */
  readonly committed: { readonly from: number; readonly to: number } | null
  readonly reads: readonly ConfirmedRead[]
  readonly role: RoleChange | null
  /** True on a leader if some followers do not know the commit index. {@link Raft.sendCommitIndex} notifies them. */
  readonly hasNewCommitIndex: boolean
}

export type ProposeResult =
  | { readonly type: 'appended'; readonly index: number; readonly term: number }
  | { readonly type: 'refused'; readonly reason: 'not-leader' | 'transferring' | 'overloaded' }

/** A membership change, which affects exactly one replica. */
export type ConfigurationChange =
  | { readonly type: 'add-learner'; readonly id: ReplicaId }
  | { readonly type: 'promote'; readonly id: ReplicaId }
  | { readonly type: 'demote'; readonly id: ReplicaId }
  | { readonly type: 'remove'; readonly id: ReplicaId }

export type ChangeResult =
  | { readonly type: 'appended'; readonly index: number; readonly term: number }
  | {
      readonly type: 'refused'
      readonly reason:
        | 'not-leader'
        | 'transferring'
        | 'change-pending' // The previous change is not committed yet.
        | 'no-commit-in-term' // The leader has not committed an entry of its own term yet.
        | 'not-caught-up' // The learner to promote is lagging.
        | 'no-such-member'
        | 'already-so'
        | 'last-voter'
    }

/** Describes a log that ends with committed entries. */
export interface CommittedEnd {
  /** The first index that was not in the log before. */
  readonly newFrom: number
  readonly lastIndex: number
  readonly hardState: HardState
  /** The configurations in the new entries, oldest first. */
  readonly configurations: readonly ConfigurationEntry[]
}

export interface FollowerProgress extends ReplicaProgress {
  readonly state: 'probe' | 'replicate'
}

/** A lagging follower whose catch-up the driver paces. */
export interface Copy {
  readonly to: ReplicaId
  readonly entriesLeft: number
  /** True while the last append is unacknowledged. */
  readonly isInFlight: boolean
}

export interface RaftStatus extends GroupStatus {
  readonly configurationIndex: number
  readonly progress: readonly FollowerProgress[]
}

export interface Raft {
  /** Advances time by one tick. The driver calls it at a fixed rate, after stepping the inbound messages. */
  tick(): void
  /**
   * Reports that the driver's event loop stalled. The lost ticks are not replayed. A leader assumes that it may be
   * deposed, and a follower grants the leader one fresh timeout (rule R14).
   */
  stalled(): void
  /**
   * Reports to a follower that its connection to the leader closed, as when that process dies. Leader stickiness ends,
   * and the voters campaign one after another unless the leader makes contact again.
   */
  leaderDisconnected(): void
  step(message: RaftMessage): void
  /** True if the partition is idle and all replicas know it. Ticks then have no effect. */
  readonly isQuiescent: boolean
  /**
   * Returns the replicas that this one assumes alive while quiescent: a leader's followers, or a follower's leader.
   * Returns null if it is not quiescent.
   */
  quiescentWith(): readonly ReplicaId[] | null
  /** Reports that the node of a replica in {@link quiescentWith} has been silent for `ticks`. */
  reportUnreachable(id: ReplicaId, ticks: number): void
  /**
   * On the leader, appends a `command` entry. `ready()` later reports its write and commit. `before` holds entries that
   * precede it atomically: all are appended or none, and no log ever ends between them, provided that `isWithNext` is
   * true for them.
   */
  propose(payload: Uint8Array, before?: readonly Uint8Array[]): ProposeResult
  /** On the leader, appends a `config` entry if the rules for single-server changes allow it now. */
  changeConfiguration(change: ConfigurationChange): ChangeResult
  /**
   * Requests a linearizable read, which is answered by a {@link ConfirmedRead} with this context. Returns false if this
   * replica is not the leader or 10,000 reads are pending.
   */
  readIndex(context: number): boolean
  /**
   * Starts a transfer to a caught-up voter, which is abandoned after an election timeout. Returns false if that is not
   * possible now.
   */
  transferLeadership(to: ReplicaId): boolean
  /**
   * On the leader, sends the commit index to followers that have not received it with an append. Followers need it only
   * to expose committed events, so the driver may batch these updates across commits and partitions. Heartbeats also
   * carry it.
   */
  sendCommitIndex(): void
  /** On the leader, returns how many replicas, including this one, are known to have the entry on disk. */
  replicasAt(index: number): number
  /**
   * Returns the commit index update for one follower, to piggyback on other traffic, or null if the follower is up to
   * date.
   */
  commitUpdateFor(to: ReplicaId): RaftMessage | null
  /** Takes a commit index that did not come in a Raft message. Returns whether it has advanced this replica's. */
  learnCommit(commit: ReportedCommit): boolean
  /** True on a leader that had {@link copies} at the last `ready()`. */
  readonly isCopying: boolean
  /** On the leader, returns the followers that wait for {@link sendCopy}. */
  copies(): readonly Copy[]
  /** Sends the next entries to one of {@link copies}: at least one, and more up to `bytesMax`. */
  sendCopy(to: ReplicaId, bytesMax: number): void
  /** The current value of the field of the same name in {@link Ready}. */
  readonly hasNewCommitIndex: boolean
  /** Starts an election if this replica is a voter and has had no recent contact with a leader. */
  campaign(): void
  hasReady(): boolean
  ready(): Ready
  /** Reports that the last `ready().persist` is durable. */
  persisted(): void
  /** The last index of the log. It is cheaper than `status()`. */
  readonly lastIndex: number
  /**
   * Announces that the driver will write committed entries from a source other than the leader. Until
   * {@link tookCommitted}, no writes are handed out and no append may be stepped. Returns false if a write is pending
   * or this replica is the leader.
   */
  takeCommitted(): boolean
  /** Reports that those entries are durable. `end` describes the stored log, or is null if nothing was written. */
  tookCommitted(end: CommittedEnd | null): void
  /** Entries from..to inclusive (durable or not), at least one, stopping before `bytesMax` is exceeded. */
  entries(from: number, to: number, bytesMax: number): readonly Entry[]
  /** Call it after the store has removed events. Cached entries would still carry them to followers and readers. */
  dropCache(): void
  /** The current configuration. It is cheaper than `status()`. */
  readonly configuration: Configuration
  status(): RaftStatus
}

/** A leader's statement that its log is committed up to `index`. The leader does not know whether the receiver has that entry. */
export interface ReportedCommit {
  readonly leader: ReplicaId
  readonly term: number
  readonly index: number
}
