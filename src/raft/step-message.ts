// Filters incoming messages, handles their terms and dispatches them.
//
// The driver has already checked the cluster id and that the sender's node is a member. These rules (R11, R17) concern
// the partition's configuration, which may be stale or missing on this replica:
// - Appends, heartbeats and commit updates are accepted from any sender, because only an elected leader sends them.
//   They are the only way for a new learner or a returning voter to learn a newer configuration.
// - A vote request from outside the configuration is accepted only if the sender's log is *newer* than ours. The sender
//   may be a voter in a later configuration, and ignoring it could leave a live majority permanently without a leader.
//   A removed replica cannot pass this test. If its removal is committed, every log newer than one with the removal
//   also has it (leader completeness), and a replica that knows its removal is committed does not campaign. A removed
//   or lost replica therefore gets no response and raises no term.
// - Timeout-now is accepted from the leader of our term, which uses it to pick a successor after committing its own
//   removal.
// - All other messages from outside the configuration are dropped.
// - Learners answer vote requests like voters, as in etcd. They may be voters in the candidate's newer configuration,
//   and a candidate counts only the voters of its own.
import { invariant } from '../core/assert.ts'
import { GlynError } from '../core/errors.ts'
import {
  becomeCandidate,
  handlePreVote,
  handlePreVoteResponse,
  handleVote,
  handleVoteResponse,
  hasRecentLeader,
  mayCampaign,
} from './election.ts'
import type { Append, CommitNotification, Heartbeat, RaftMessage } from './message.ts'
import { quiesceAt, wakeFor } from './quiescence.ts'
import type { ReportedCommit } from './raft.ts'
import { becomeFollower, type ReplicaState } from './replica-state.ts'
import { handleAppendResponse, handleHeartbeatResponse } from './replication.ts'

export function stepMessage(state: ReplicaState, message: RaftMessage): void {
  invariant(message.to === state.id, () => `a ${message.type} for ${message.to} was given to ${state.id}`)
  if (message.from === state.id || !isAccepted(state, message)) return
  wakeFor(state, message)
  if (message.term < state.term) respondToStale(state, message)
  else if (message.term === state.term || enterTermOf(state, message)) handle(state, message)
}

/** Applies the rules described at the top of this file. */
function isAccepted(state: ReplicaState, message: RaftMessage): boolean {
  const { membership, log, leader, term } = state
  if (membership.isMember(message.from)) return true
  if (isFromLeader(message)) return true
  if (message.type === 'timeout-now') return message.from === leader && message.term === term
  if (message.type !== 'vote' && message.type !== 'pre-vote') return false
  return log.compare(message) > 0
}

/** Handles the term of a message from a later term. Returns false if the message must be ignored. */
function enterTermOf(state: ReplicaState, message: RaftMessage): boolean {
  const { type, term, from } = message
  if (type === 'pre-vote') return true
  // A granted pre-vote carries the proposed term, which no replica has entered yet.
  if (type === 'pre-vote-response' && message.granted) return true
  if (type === 'vote' && !message.transfer && hasRecentLeader(state)) return false
  const leader = isFromLeader(message) ? from : null
  const isHandedOver = state.leadership?.transfer?.to === from
  const reason = isHandedOver ? `handed over to ${from}` : `higher term ${term} from ${from}`
  becomeFollower(state, { term, leader, reason })
  return true
}

/** Notifies a replica in an earlier term of the current one. Otherwise it could wait indefinitely. */
function respondToStale(state: ReplicaState, message: RaftMessage): void {
  const { id: from, term, outbox } = state
  const { type, from: to } = message
  if (isFromLeader(message)) {
    const refusal = { accepted: false, index: 0, hintIndex: 0, hintTerm: 0 }
    outbox.sendAfterWrite({ type: 'append-response', from, to, term, ...refusal })
  } else if (type === 'pre-vote') {
    outbox.sendAfterWrite({ type: 'pre-vote-response', from, to, term, granted: false })
  }
}

/** Only the elected leader of the message's term sends these types. */
const isFromLeader = ({ type }: RaftMessage): boolean =>
  type === 'append' || type === 'heartbeat' || type === 'commit-news'

function handle(state: ReplicaState, message: RaftMessage): void {
  const isLeader = state.leadership !== null
  switch (message.type) {
    case 'pre-vote':
      handlePreVote(state, message)
      break
    case 'pre-vote-response':
      handlePreVoteResponse(state, message)
      break
    case 'vote':
      handleVote(state, message)
      break
    case 'vote-response':
      handleVoteResponse(state, message)
      break
    case 'append':
      handleAppend(state, message)
      break
    case 'append-response':
      if (isLeader) handleAppendResponse(state, message)
      break
    case 'heartbeat':
      handleHeartbeat(state, message)
      break
    case 'commit-news':
      handleCommitUpdate(state, message)
      break
    case 'heartbeat-response':
      if (isLeader) handleHeartbeatResponse(state, message)
      break
    case 'timeout-now':
      if (state.leader === message.from && mayCampaign(state)) {
        becomeCandidate(state, { transfer: true, reason: `asked by the leader ${message.from}` })
      }
      break
  }
}

// The follower's side: handling appends and heartbeats from the leader of its term.

/** Recognises the sender as the leader of this term. */
function follow(state: ReplicaState, message: Append | Heartbeat | CommitNotification): void {
  const { from, term } = message
  invariant(
    state.role !== 'leader',
    () => `${from} and ${state.id} both lead in term ${term}: an election was won twice`,
  )
  if (state.role !== 'follower' || state.leader === null) {
    becomeFollower(state, { term, leader: from, reason: `following ${from}` })
    return
  }
  invariant(
    state.leader === from,
    () => `${from} and ${state.leader} both lead in term ${term}: an election was won twice`,
  )
  state.ticksElapsed = 0
}

function handleAppend(state: ReplicaState, message: Append): void {
  follow(state, message)
  const { log, membership } = state
  const { previousIndex, previousTerm, entries } = message
  if (log.term(previousIndex) !== previousTerm) {
    refuse(state, message)
    return
  }
  const [first] = entries
  invariant(
    first === undefined || first.index === previousIndex + 1,
    () => `an append after ${previousIndex} starts with entry ${first?.index}`,
  )
  const { truncatedFrom, appended } = log.take(entries)
  if (truncatedFrom !== null) membership.truncate(truncatedFrom)
  membership.append(appended)
  const index = previousIndex + entries.length
  commitTo(state, Math.min(message.commit, index))
  // Entries committed on both sides are identical, and may have come from other members (`Raft.takeCommitted`), so the
  // leader need not send them.
  const known = Math.max(index, Math.min(message.commit, log.commitIndex))
  respond(state, message, { accepted: true, index: known, hintIndex: 0, hintTerm: 0 })
}

function refuse(state: ReplicaState, message: Append): void {
  const { log } = state
  const { previousIndex, previousTerm } = message
  invariant(
    previousIndex > log.commitIndex,
    () =>
      `${message.from} has term ${previousTerm} at index ${previousIndex}, which is committed here in term ${log.term(previousIndex)}`,
  )
  const hintIndex = log.lastAgreement(previousIndex, previousTerm)
  const hintTerm = log.term(hintIndex) ?? 0
  respond(state, message, { accepted: false, index: previousIndex, hintIndex, hintTerm })
}

function respond(
  state: ReplicaState,
  message: Append,
  response: {
    readonly accepted: boolean
    readonly index: number
    readonly hintIndex: number
    readonly hintTerm: number
  },
): void {
  const { id, term } = state
  const { accepted, index, hintIndex, hintTerm } = response
  const to = message.from
  state.outbox.sendAfterWrite({
    type: 'append-response',
    from: id,
    to,
    term,
    accepted,
    index,
    hintIndex,
    hintTerm,
  })
}

function handleHeartbeat(state: ReplicaState, message: Heartbeat): void {
  follow(state, message)
  commitTo(state, message.commit)
  const { id: from, term } = state
  const { from: to, readRound } = message
  const quiescentAt = quiesceAt(state, message.quiescentAt ?? 0)
  state.outbox.send({ type: 'heartbeat-response', from, to, term, readRound, quiescentAt })
}

function handleCommitUpdate(state: ReplicaState, message: CommitNotification): void {
  follow(state, message)
  commitTo(state, message.commit)
}

/** Only the leader creates entries of its term, so a log with such an entry matches the leader's up to that entry. */
export function learnCommit(state: ReplicaState, { leader, term, index }: ReportedCommit): boolean {
  if (state.leadership !== null || state.leader !== leader || state.term !== term) return false
  if (index <= state.log.commitIndex || state.log.term(index) !== term) return false
  commitTo(state, index)
  return true
}

/**
 * Throws STORE_OUTDATED if `index` is missing, because a leader only sends indexes that this replica has acknowledged
 * as durable.
 */
function commitTo(state: ReplicaState, index: number): void {
  const { log } = state
  if (index > log.lastIndex && log.isWhole) {
    throw new GlynError(
      'STORE_OUTDATED',
      `entry ${index} was durable here and is committed, but this log ends at ${log.lastIndex}`,
    )
  }
  // A long-standing leader may still count entries that this replica has since discarded.
  log.commitTo(Math.min(index, log.lastIndex))
  state.membership.forgetBelow(state.log.commitIndex)
}
