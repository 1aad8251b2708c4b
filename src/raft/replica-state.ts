// The state of one replica, and the transition to follower, which any module may trigger.
import { invariant } from '../core/assert.ts'
import type { Random } from '../core/clock.ts'
import type { ReplicaId } from '../core/partitions/replica-id.ts'
import type { Entry } from './entry.ts'
import type { Membership } from './membership.ts'
import type { Outbox } from './outbox.ts'
import type { Progress } from './progress.ts'
import type { ConfirmedRead, RaftOptions, Role } from './raft.ts'
import type { RaftLog } from './raft-log.ts'
import type { ReadQueue } from './read-queue.ts'
import type { RaftRules } from './rules.ts'

/** The state that only a leader has. It is discarded when leadership ends. */
export interface Leadership {
  /** The progress of every other member, both voters and learners. */
  readonly progress: Map<ReplicaId, Progress>
  /** The index of the no-op that this leader appended first. */
  readonly firstOwnIndex: number
  readonly reads: ReadQueue
  /** Ticks since the election. */
  ticks: number
  ticksSinceHeartbeat: number
  hasCommittedInTerm: boolean
  transfer: { readonly to: ReplicaId; readonly startedAt: number } | null
  /** True if there may be messages to send that are not in the outbox yet. */
  isFlushDue: boolean
  /** True if some followers wait for `sendCopy`. */
  isCopying: boolean
  /** True if some followers do not know the commit index. */
  hasNewCommitIndex: boolean
}

export interface ReplicaState {
  readonly id: ReplicaId
  readonly options: RaftOptions
  readonly random: Random
  readonly rules: RaftRules
  readonly isWithNext: (entry: Entry) => boolean
  readonly log: RaftLog
  readonly membership: Membership
  readonly outbox: Outbox
  term: number
  vote: ReplicaId | null
  role: Role
  /** The leader of `term`, if known. */
  leader: ReplicaId | null
  /** Ticks since the last message from the leader, granted vote, or start of an election. */
  ticksElapsed: number
  /** Randomized for every attempt (rule R11). */
  electionTimeout: number
  /** The responses to this candidate's or pre-candidate's request. */
  readonly votes: Map<ReplicaId, boolean>
  leadership: Leadership | null
  /** See `quiescence.ts`. */
  isQuiescent: boolean
  /** Read results that wait for the next `ready()`. */
  reads: ConfirmedRead[]
  /** A readable reason for the current role, term and leader. */
  reason: string
}

export const isLeading = (state: ReplicaState): boolean => state.leadership !== null

export function resetElectionTimer(state: ReplicaState): void {
  const { electionTicks } = state.options
  state.ticksElapsed = 0
  state.electionTimeout = electionTicks + Math.floor(state.random() * electionTicks)
}

/** Moves to a later term, in which this replica has not voted yet. */
export function enterTerm(state: ReplicaState, term: number): void {
  invariant(term > state.term, `term ${term} does not come after ${state.term}`)
  state.term = term
  state.vote = null
  state.outbox.forgetBelow(term)
}

/** Stepping down within a term keeps the vote of that term (rule R3). */
export function becomeFollower(
  state: ReplicaState,
  to: { readonly term: number; readonly leader: ReplicaId | null; readonly reason: string },
): void {
  if (to.term > state.term) enterTerm(state, to.term)
  if (state.leadership !== null) state.reads.push(...state.leadership.reads.lose())
  state.leadership = null
  state.votes.clear()
  state.role = 'follower'
  state.leader = to.leader
  state.reason = to.reason
  resetElectionTimer(state)
}
