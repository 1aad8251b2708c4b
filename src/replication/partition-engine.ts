// The seam between a node and whatever commits its partition logs and chooses their leaders: Raft among the nodes
// (`raft-engine.ts`), or a database (`src/log-engine`). It has only what both provide.
import type { GroupStatus } from '../core/partitions/group-status.ts'
import type { ReplicaId } from '../core/partitions/replica-id.ts'
import type { Raft, ReportedCommit } from '../raft/raft.ts'
import type { Snapshot } from '../store/store.ts'
import type { AwaitedCommit } from './raft-frame.ts'
import type { RoleRecord } from './role-history.ts'

type GroupCall = 'propose' | 'readIndex' | 'transferLeadership' | 'entries' | 'replicasAt' | 'dropCache'

/** This node's replica of one partition. After a call that gives it work, the caller must `touch` the partition. */
export interface PartitionGroup extends Pick<Raft, GroupCall> {
  readonly configuration: GroupStatus['configuration']
  /** True only if no follower is known to lag. It is cheaper than `status`. */
  readonly isQuiescent: boolean
  status(): GroupStatus
}

/** One string for each partition, kept outside its log. Both methods throw UNAVAILABLE. */
export interface LeaderNotes {
  /** Replaces the note. Returns false, and writes nothing, unless this node leads the partition. */
  save(partition: number, note: string): Promise<boolean>
  /** Returns the last note. On a leader, no earlier leader can replace it any more. */
  read(partition: number): Promise<string | null>
}

/** A durable bound on the stamps that this node closes. It keeps later leaders above them, even if this node fails. */
export interface StampBound {
  /** Whether this node may close a stamp that its clock has reached. If not, the bound will rise. */
  covers(stamp: number): boolean
  onRaised(listener: () => void): void
}

/** The parts of messages that are true of only one engine. */
export interface EngineAdvice {
  /** The term for the nodes that may lead a partition. */
  readonly voters: string
  /** The term for what a partition lacks if too many of those are down. */
  readonly quorum: string
  /** The term for what a leaving node hands over. */
  readonly duties: string
  /** What a partition needs to get a leader. */
  readonly leaderNeeds: string
  /** When other nodes replace a member that is down. */
  readonly whenReplaced: string
  /** The flag that saves disk space without removing events. */
  readonly spaceFlag: string
  readonly failedStore: string
  readonly isolatedNode: string
  /** `effect` is a sentence about the member's replicas, or empty. */
  lostMember(peerId: string, effect: string): string
  lostQuorum(lost: {
    readonly nodes: number
    /** Set if this node reaches nobody. A leaf has no replicas, so it could recover nothing. */
    readonly cutOff: 'leaf' | 'full' | undefined
    /** Whether it has had no contact for a while. */
    readonly isIsolated: boolean
  }): string
  leaderlessController(voters: number, unreachable: readonly string[]): string
}

export interface PartitionEngine {
  readonly id: ReplicaId
  start(): void
  partitions(): readonly number[]
  /** Undefined when this node has no replica of the partition. */
  group(partition: number): PartitionGroup | undefined
  status(partition: number): GroupStatus | undefined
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
  readonly advice: EngineAdvice
  readonly stampBound: StampBound
  /** Schedules a group that has received external work: a proposal, a read or a change. */
  touch(partition: number, options?: { readonly inFlight: number }): void
  /** Lets a replica commit entries that it has already. Absent if replicas receive only committed entries. */
  learnCommit?(partition: number, commit: ReportedCommit): void
  /**
   * Asks the leader to send this commit without delay. Without `needsFrame`, the request waits for the acknowledgement of
   * the entry. Absent if replicas receive only committed entries.
   */
  awaitCommit?(commit: AwaitedCommit, options: { readonly needsFrame: boolean }): void
  writeSnapshot(snapshot: Snapshot): void
  stop(): Promise<void>
}
