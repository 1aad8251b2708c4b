// The messages between the replicas of one partition. The driver adds the partition and the cluster id.
import type { ReplicaId } from '../core/partitions/replica-id.ts'
import type { Entry } from './entry.ts'

interface Addressed {
  readonly from: ReplicaId
  readonly to: ReplicaId
  readonly term: number
}

export interface PreVote extends Addressed {
  readonly type: 'pre-vote'
  readonly lastIndex: number
  readonly lastTerm: number
}

export interface PreVoteResponse extends Addressed {
  readonly type: 'pre-vote-response'
  readonly granted: boolean
}

export interface Vote extends Addressed {
  readonly type: 'vote'
  readonly lastIndex: number
  readonly lastTerm: number
  /** True if the leader requested this election for a transfer. Leader stickiness then does not apply. */
  readonly transfer: boolean
}

export interface VoteResponse extends Addressed {
  readonly type: 'vote-response'
  readonly granted: boolean
}

export interface Append extends Addressed {
  readonly type: 'append'
  readonly previousIndex: number
  readonly previousTerm: number
  readonly entries: readonly Entry[]
  readonly commit: number
}

export interface AppendResponse extends Addressed {
  readonly type: 'append-response'
  readonly accepted: boolean
  /** If accepted, the last durable matching index. If refused, the `previousIndex` that did not match. */
  readonly index: number
  /** If refused, an index at which the logs may agree. It lets the leader skip a whole term at a time. */
  readonly hintIndex: number
  readonly hintTerm: number
}

export interface Heartbeat extends Addressed {
  readonly type: 'heartbeat'
  /** Never above what the receiver is known to match. */
  readonly commit: number
  /** The read round that a response confirms, or 0. */
  readonly readRound: number
  /** The last index if it is committed and on all replicas, which allows them to quiesce. Otherwise 0. */
  readonly quiescentAt?: number
}

/** Announces the commit index when no append carries it. There is no response. */
export interface CommitNotification extends Addressed {
  readonly type: 'commit-news'
  /** Never above what the receiver is known to match. */
  readonly commit: number
}

export interface HeartbeatResponse extends Addressed {
  readonly type: 'heartbeat-response'
  readonly readRound: number
  /** The sender's last index if it is now quiescent. Otherwise 0. */
  readonly quiescentAt?: number
}

/** The leader asks the receiver to start an election immediately. */
export interface TimeoutNow extends Addressed {
  readonly type: 'timeout-now'
}

export type RaftMessage =
  | PreVote
  | PreVoteResponse
  | Vote
  | VoteResponse
  | Append
  | AppendResponse
  | Heartbeat
  | HeartbeatResponse
  | CommitNotification
  | TimeoutNow
