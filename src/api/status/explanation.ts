// The result of `explain`: an aggregate's placement, the reasons for it, recent changes and pending work.

import type { QuarantinedAggregate } from '../../aggregates/quarantine.ts'
import type { Refusal } from '../../aggregates/refusals.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import type { Role } from '../../raft/raft.ts'

/** The result of `explain`: which nodes hold an aggregate, and why. */
export interface Explanation {
  readonly aggregate: AggregateKey
  /** The group that determines the partition: its name, or the start of the id for `grouped: true`. Absent without a group. */
  readonly group?: string
  /** @count */
  readonly partition: number
  /** The total number of partitions. @count */
  readonly partitions: number
  readonly leader: { readonly peerId: string; readonly name: string; readonly isPreferred: boolean } | null
  /** @count */
  readonly term: number
  /** The leader's commit index or, without a leader, the highest that any replica knows. @count */
  readonly commitIndex: number
  /** @count */
  readonly lastIndex: number
  readonly replicas: readonly ReplicaExplanation[]
  /** Every node that may hold replicas, in the order in which this partition prefers them. */
  readonly ranking: readonly {
    /** @count */
    readonly rank: number
    readonly peerId: string
    readonly name: string
    readonly isChosen: boolean
  }[]
  /** The reasons for the placement of the replicas and the leader, one sentence each. */
  readonly why: readonly string[]
  /** The leadership changes that the responding replicas remember, newest first. */
  readonly changes: readonly LeadershipChange[]
  readonly pending: {
    /** @count */
    readonly commands: number
    readonly oldest: readonly {
      readonly aggregate: AggregateKey
      readonly commandId: string
      /** @count */
      readonly index: number
    }[]
    /** @count */
    readonly reads: number
  }
  /** Recent refusals of its commands, newest first, as far as its current and former leaders remember. */
  readonly refusals: readonly Refusal[]
  /** The replicas that responded have dropped no refusal since this time. Earlier ones may be missing. @format date-time */
  readonly refusalsSince?: string
  /** Every query on every node that answered. */
  readonly queries: readonly {
    readonly peerId: string
    readonly node: string
    readonly name: string
    readonly state: string
    /** The error that stalls the query, if any. */
    readonly reason?: string
    /** The last index that the query has processed in this partition. @count */
    readonly position: number
    /** @count */
    readonly behind: number
  }[]
  /**
   * Why the aggregate accepts no commands, as found by its leader or another node. Null if it is healthy or has not
   * been loaded.
   */
  readonly quarantined: QuarantinedAggregate | null
  /** A description of each problem of this partition, and its fix. Empty if there is none. */
  readonly problems: readonly string[]
}

/** The location and progress of one replica. */
export interface ReplicaExplanation {
  readonly peerId: string
  readonly name: string
  /** `joining` means that the node is assigned to the partition, but is not yet a member of it. */
  readonly seat: 'voter' | 'learner' | 'joining'
  readonly isLeader: boolean
  /** False if the replica is being removed. */
  readonly isWanted: boolean
  readonly isReachable: boolean
  /** ISO 8601; null when it is reachable. @format date-time */
  readonly unreachableSince: string | null
  /** The last durable index according to the leader or, without a leader, the replica. Null if unknown. @count */
  readonly matchIndex: number | null
  /** The replica's lag in entries behind the end of the leader's log. @count */
  readonly behind: number | null
  /** True if the leader received a message from it within the last election timeout. */
  readonly isActive: boolean
}

/** One change of leadership of a partition, as a node remembers it. */
export interface LeadershipChange {
  /** ISO 8601, by the clock of that node. @format date-time */
  readonly time: string
  readonly peerId: string
  readonly name: string
  readonly type: 'elected' | 'stepped-down' | 'stood'
  readonly role: Role
  /** @count */
  readonly term: number
  readonly reason: string
}
