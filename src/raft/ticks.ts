// Handles ticks: election timeouts, heartbeats, the quorum check, and recovery from a process stall.
import type { ReplicaId } from '../core/partitions/replica-id.ts'
import { mayCampaign, startCampaign } from './election.ts'
import { maybeQuiesce, wake } from './quiescence.ts'
import type { Raft } from './raft.ts'
import { becomeFollower, type Leadership, type ReplicaState, resetElectionTimer } from './replica-state.ts'
import { broadcastHeartbeat, hasActiveQuorum } from './replication.ts'

export function tick(state: ReplicaState): void {
  if (state.isQuiescent) return
  if (state.leadership !== null) {
    tickLeader(state, state.leadership)
    return
  }
  state.ticksElapsed += 1
  if (state.leader === null && state.membership.isSoleVoter(state.id)) {
    startCampaign(state, 'the only voter')
  } else if (state.ticksElapsed >= state.electionTimeout) {
    if (mayCampaign(state)) startCampaign(state, 'election timeout')
    else if (state.leader !== null) giveUpOn(state, state.leader)
    else if (state.ticksElapsed % state.electionTimeout === 0) wakeVoters(state)
  }
}

/**
 * A replica that may not campaign sends no pre-vote, so it must wake a quiescent leader explicitly. Otherwise it would
 * never be contacted again.
 */
function giveUpOn(state: ReplicaState, leader: ReplicaId): void {
  const { id: from, term, options, outbox } = state
  if (options.quiesces)
    outbox.send({ type: 'heartbeat-response', from, to: leader, term, readRound: 0, quiescentAt: 0 })
  becomeFollower(state, { term, leader: null, reason: `${leader} is not heard` })
}

/**
 * The message of `giveUpOn` can be lost, and a restarted replica knows no leader to send it to. Term 0 is stale
 * everywhere, so this message only wakes its receiver, and no leader takes it for a response.
 */
function wakeVoters({ id: from, membership, options, outbox }: ReplicaState): void {
  if (!options.quiesces || !membership.isMember(from)) return
  for (const to of membership.voters)
    if (to !== from)
      outbox.send({ type: 'heartbeat-response', from, to, term: 0, readRound: 0, quiescentAt: 0 })
}

function tickLeader(state: ReplicaState, leadership: Leadership): void {
  const { electionTicks, heartbeatTicks } = state.options
  leadership.ticks += 1
  leadership.ticksSinceHeartbeat += 1
  state.ticksElapsed += 1
  const { transfer } = leadership
  if (transfer !== null && leadership.ticks - transfer.startedAt >= electionTicks) leadership.transfer = null
  if (state.ticksElapsed >= electionTicks) {
    state.ticksElapsed = 0
    if (!hasActiveQuorum(state)) {
      becomeFollower(state, { term: state.term, leader: null, reason: 'lost its majority' })
      return
    }
  }
  if (leadership.ticksSinceHeartbeat < heartbeatTicks) return
  leadership.ticksSinceHeartbeat = 0
  maybeQuiesce(state)
  if (state.isQuiescent) return
  broadcastHeartbeat(state)
  for (const follower of leadership.progress.values()) follower.hasMoved = false
}

/** See {@link Raft.stalled} (rule R14). */
export function stalled(state: ReplicaState): void {
  wake(state)
  resetElectionTimer(state)
  const { leadership } = state
  if (leadership === null) return
  for (const follower of leadership.progress.values()) follower.lastSeenAt = Number.NEGATIVE_INFINITY
  leadership.transfer = null
  leadership.reads.restart()
  leadership.ticksSinceHeartbeat = 0
  // Pending reads trigger their own round of heartbeats.
  if (!leadership.reads.hasWaiting || !leadership.hasCommittedInTerm) broadcastHeartbeat(state)
  leadership.isFlushDue = true
}

/**
 * The ticks between the campaigns of two replicas after their leader died. An election finishes in this time, even on a
 * busy machine.
 */
const staggerTicks = 2

/**
 * See {@link Raft.leaderDisconnected}. Campaigns are staggered to avoid a split vote. If only this replica lost the
 * leader, the others refuse its pre-vote, and it follows again on the next heartbeat.
 */
export function leaderDisconnected(state: ReplicaState): void {
  const { leader, leadership, membership, options } = state
  if (leader === null || leadership !== null) return
  wake(state)
  state.ticksElapsed = Math.max(state.ticksElapsed, options.electionTicks)
  const rank = membership.voters.filter(id => id !== leader).indexOf(state.id)
  if (rank >= 0) state.electionTimeout = state.ticksElapsed + 1 + rank * staggerTicks
}
