// Elections: pre-vote, vote, leader stickiness and a new leader's first steps (Raft 5.2, 5.4.1, thesis 9.6).
import type { ReplicaId } from '../core/partitions/replica-id.ts'
import type { PreVote, PreVoteResponse, Vote, VoteResponse } from './message.ts'
import { voteResult } from './quorum.ts'
import { ReadQueue } from './read-queue.ts'
import {
  becomeFollower,
  enterTerm,
  isLeading,
  type ReplicaState,
  resetElectionTimer,
} from './replica-state.ts'
import { appendOwn, followMembership } from './replication.ts'

const emptyPayload = new Uint8Array(0)

/**
 * Only a voter may campaign, and an empty configuration has none. A voter whose removal or demotion is not known to be
 * committed still campaigns, without counting its own vote, because it may have the only log that can finish the change
 * (thesis 4.2.2). A replica that is refetching a discarded log must not campaign: old configurations in that log may
 * name it as a voter, even the only one.
 */
export const mayCampaign = (state: ReplicaState): boolean =>
  !isLeading(state) && state.log.isWhole && state.membership.isVoterStill(state.id)

/**
 * Leader stickiness (rule R11): a replica grants no votes if it has had contact with a leader within the minimum
 * election timeout.
 */
export const hasRecentLeader = (state: ReplicaState): boolean =>
  state.leader !== null && (isLeading(state) || state.ticksElapsed < state.options.electionTicks)

/**
 * Starts a pre-vote. A candidate whose own vote is not durable yet has sent no requests, so it keeps waiting for its
 * disk.
 */
export function startCampaign(state: ReplicaState, reason: string): void {
  const isWaitingForDisk = state.role === 'candidate' && !state.votes.has(state.id)
  if (mayCampaign(state) && !isWaitingForDisk) becomePreCandidate(state, reason)
}

/** Checks whether an election could be won, without raising any term. */
function becomePreCandidate(state: ReplicaState, reason: string): void {
  const { id, term, log } = state
  state.role = 'pre-candidate'
  state.leader = null
  state.reason = reason
  state.votes.clear()
  resetElectionTimer(state)
  const { lastIndex, lastTerm } = log
  for (const to of state.membership.voters) {
    if (to !== id) state.outbox.send({ type: 'pre-vote', from: id, to, term: term + 1, lastIndex, lastTerm })
  }
  countVote(state, id, true)
}

/** Votes for itself in a new term. That vote also counts only once it is durable; see {@link countOwnVote}. */
export function becomeCandidate(
  state: ReplicaState,
  init: { readonly transfer: boolean; readonly reason: string },
): void {
  enterTerm(state, state.term + 1)
  const { id, term, log } = state
  state.role = 'candidate'
  state.leader = null
  state.vote = id
  state.reason = init.reason
  state.votes.clear()
  resetElectionTimer(state)
  const { lastIndex, lastTerm } = log
  const { transfer } = init
  for (const to of state.membership.voters) {
    if (to === id) continue
    state.outbox.sendAfterWrite({ type: 'vote', from: id, to, term, lastIndex, lastTerm, transfer })
  }
}

/** Counts the candidate's own vote after the hard state has become durable. */
export function countOwnVote(state: ReplicaState): void {
  if (state.role === 'candidate' && state.vote === state.id) countVote(state, state.id, true)
}

export function handlePreVote(state: ReplicaState, message: PreVote): void {
  if (hasRecentLeader(state)) return
  const { id, log } = state
  const isTermOpen = message.term > state.term
  const granted = isTermOpen && log.compare(message) >= 0
  const term = granted ? message.term : state.term
  state.outbox.sendAfterWrite({ type: 'pre-vote-response', from: id, to: message.from, term, granted })
}

/** Handles a request in the current term. The first candidate with an up-to-date log gets the vote. */
export function handleVote(state: ReplicaState, message: Vote): void {
  const { id, term, log } = state
  const { from } = message
  const isVoteOpen = state.vote === from || (state.vote === null && state.leader === null)
  const granted = isVoteOpen && log.compare(message) >= 0
  if (granted) {
    state.vote = from
    state.ticksElapsed = 0
  }
  state.outbox.sendAfterWrite({ type: 'vote-response', from: id, to: from, term, granted })
}

export function handlePreVoteResponse(state: ReplicaState, message: PreVoteResponse): void {
  if (state.role !== 'pre-candidate') return
  if (message.granted && message.term !== state.term + 1) return
  countVote(state, message.from, message.granted)
}

export function handleVoteResponse(state: ReplicaState, message: VoteResponse): void {
  if (state.role === 'candidate') countVote(state, message.from, message.granted)
}

function countVote(state: ReplicaState, from: ReplicaId, granted: boolean): void {
  if (!state.votes.has(from)) state.votes.set(from, granted)
  const { role, term } = state
  const result = voteResult(state.membership.voters, state.votes)
  if (result === 'lost')
    becomeFollower(state, { term, leader: null, reason: `refused by a majority as ${role}` })
  else if (result === 'won' && role === 'pre-candidate')
    becomeCandidate(state, { transfer: false, reason: state.reason })
  else if (result === 'won') becomeLeader(state)
}

function becomeLeader(state: ReplicaState): void {
  const { id, term, log } = state
  state.role = 'leader'
  state.leader = id
  state.reason = `elected in term ${term}: ${state.reason}`
  state.votes.clear()
  state.ticksElapsed = 0
  state.leadership = {
    progress: new Map(),
    firstOwnIndex: log.lastIndex + 1,
    reads: new ReadQueue(),
    ticks: 0,
    ticksSinceHeartbeat: 0,
    hasCommittedInTerm: false,
    transfer: null,
    isFlushDue: true,
    isCopying: false,
    hasNewCommitIndex: false,
  }
  followMembership(state)
  appendOwn(state, 'noop', emptyPayload)
}
