// Idle replicas quiesce, as in CockroachDB, so that a thousand idle partitions cost little more than a few.
//
// When the leader's whole log is committed and durable on every replica, it says so in its heartbeats. Each follower
// with the same log responds that it is quiescent. Once all have, the leader quiesces too: heartbeats stop and ticks
// are ignored. Any other message or any new work wakes a replica.
//
// Silence therefore no longer indicates a failure. Instead, the driver monitors nodes, with one message per pair of
// nodes for all partitions, and reports a node that is unreachable. The replica then continues as if it had been
// waiting for heartbeats all along. Safety does not depend on quiescence, because votes and commits need the same
// messages as before.
import type { ReplicaId } from '../core/partitions/replica-id.ts'
import type { RaftMessage } from './message.ts'
import type { ReplicaState } from './replica-state.ts'

/** On the leader, returns the last index if all followers have it and nothing is in flight. Otherwise returns 0. */
export function quiescentIndex({ options, log, leadership }: ReplicaState): number {
  if (!options.quiesces || leadership === null) return 0
  const { hasCommittedInTerm, transfer, reads, progress } = leadership
  const { lastIndex, commitIndex, durableIndex } = log
  if (!hasCommittedInTerm || transfer !== null || !reads.isEmpty) return 0
  if (commitIndex !== lastIndex || durableIndex !== lastIndex) return 0
  for (const { match } of progress.values()) if (match !== lastIndex) return 0
  return lastIndex
}

/** Quiesces the leader if all followers are quiescent. */
export function maybeQuiesce(state: ReplicaState): void {
  if (state.leadership === null || quiescentIndex(state) === 0) return
  for (const follower of state.leadership.progress.values()) if (!follower.isQuiescent) return
  state.isQuiescent = true
}

/**
 * Quiesces a follower if its log ends at the leader's last `index` and is fully committed. Returns that index, or 0.
 */
export function quiesceAt(state: ReplicaState, index: number): number {
  const { lastIndex, commitIndex, durableIndex } = state.log
  state.isQuiescent = index > 0 && lastIndex === index && commitIndex === index && durableIndex === index
  return state.isQuiescent ? index : 0
}

/** Resumes ticking. A leader sends heartbeats on its next tick. */
export function wake(state: ReplicaState): void {
  if (state.leadership !== null)
    for (const follower of state.leadership.progress.values()) follower.isQuiescent = false
  state.isQuiescent = false
}

/** Wakes a quiescent replica unless the message contains nothing new. */
export function wakeFor(state: ReplicaState, message: RaftMessage): void {
  if (!state.isQuiescent || saysNothingNew(state, message)) return
  wake(state)
  const { id: from, leader: to, term, outbox } = state
  // Another replica suspects the leader, which may not know that, so wake it too.
  if (to !== null && to !== from && to !== message.from)
    outbox.send({ type: 'heartbeat-response', from, to, term, readRound: 0, quiescentAt: 0 })
}

const saysNothingNew = ({ log, term }: ReplicaState, message: RaftMessage): boolean =>
  (message.type === 'heartbeat' || message.type === 'heartbeat-response') &&
  message.term === term &&
  message.quiescentAt === log.lastIndex

/** See {@link Raft.unheard}. */
export function reportUnreachable(state: ReplicaState, id: ReplicaId, ticks: number): void {
  if (!state.isQuiescent) return
  wake(state)
  // A leader contacts all followers and knows within one timeout whether it still has a quorum.
  state.ticksElapsed = state.leader === id ? Math.max(ticks, state.ticksElapsed) : 0
}
