// Computes the next single step that brings a group's configuration closer to the desired placement. It is pure and is
// called again after each step, so an interrupted move resumes where it stopped.
import type { GroupStatus } from '../../core/partitions/group-status.ts'
import type { Placement } from '../../core/partitions/placement.ts'
import type { ReplicaId } from '../../core/partitions/replica-id.ts'
import { majorityOf } from '../../raft/quorum.ts'
import type { ConfigurationChange } from '../../raft/raft.ts'
import { unloadedFilesGap } from '../versions/process-versions.ts'

export type NextChange =
  /** `successor` is set if a voter is demoted so that this learner can be promoted next. */
  | { readonly type: 'change'; readonly change: ConfigurationChange; readonly successor?: ReplicaId }
  /** Leadership must first be transferred to a better replica. */
  | { readonly type: 'transfer'; readonly to: ReplicaId }
  | ({ readonly type: 'wait' } & Wait)
  | { readonly type: 'done' }

/** A step that cannot be taken yet, the replica that it concerns, and the reason. */
export interface Wait {
  readonly step: ConfigurationChange['type'] | 'transfer'
  readonly id: ReplicaId
  /**
   * The reason for the wait:
   * - `contact`: the replica's node is not connected.
   * - `copy`: the replica must catch up, or at least respond.
   * - `majority`: too few of the remaining voters are reachable.
   */
  readonly waitsFor: 'contact' | 'copy' | 'majority'
}

/** What the leader knows about the node of each replica. */
export interface ReplicaNodes {
  /** Whether the node is connected. */
  readonly isReachable: (id: ReplicaId) => boolean
  /** Whether the node was removed, or no member reaches it. A broken link to the leader is not enough. */
  readonly isDown: (id: ReplicaId) => boolean
  /** False for a leaf, and for a node that is leaving. */
  readonly mayVote: (id: ReplicaId) => boolean
  /**
   * False for a node that is slow, or that others cannot dial. Such a node gets the leadership only from a leader that
   * must leave and has no other choice.
   */
  readonly isFit: (id: ReplicaId) => boolean
  /** Counts the working members that the node cannot reach. The node with the fewest leads. */
  readonly lossesOf: (id: ReplicaId) => number
  /**
   * Rates the application code that the node cannot run. It outranks `isFit` and `lossesOf`, because missing code stops
   * work, whereas they only slow it down.
   */
  readonly codeGapOf: (id: ReplicaId) => number
}

/** Returns the next step for a group. `status` is the leader's status. */
export function nextChange(status: GroupStatus, wanted: Placement, nodes: ReplicaNodes): NextChange {
  const { isReachable, isDown, isFit, lossesOf, codeGapOf } = nodes
  const { voters, learners } = status.configuration
  const members = [...voters, ...learners]
  const isWanted = (id: ReplicaId): boolean => wanted.voters.includes(id) || wanted.learners.includes(id)

  // Promote before adding another learner, because there may be no copy capacity for that until this one is done.
  const toPromote = wanted.voters.filter(id => learners.includes(id))
  // A follower stays active for an election timeout after its death.
  const isReady = (id: ReplicaId): boolean =>
    !isDown(id) &&
    status.progress.some(follower => follower.id === id && follower.caughtUp && follower.active)
  // With two nodes, the vote moves, and the leadership with it. Commands would then wait for the new node's files.
  const keepsVote =
    nodes.mayVote(status.id) &&
    codeGapOf(status.id) < unloadedFilesGap &&
    wanted.voters.every(id => codeGapOf(id) === unloadedFilesGap)
  const ready = keepsVote ? undefined : toPromote.find(isReady)
  if (ready !== undefined) return promotion(ready, status, wanted, nodes)

  const missing = [...wanted.voters, ...wanted.learners].filter(id => !members.includes(id))
  const toAdd = missing.find(isReachable)
  if (toAdd !== undefined) return { type: 'change', change: { type: 'add-learner', id: toAdd } }

  // A move that stalls at an even number of voters tolerates one failure less. Another learner, such as the old voter
  // that has returned, then votes until the desired one is back.
  const isShort = voters.length % 2 === 0 && voters.length < wanted.voters.length
  if (isShort && wanted.voters.every(id => voters.includes(id) || isDown(id))) {
    const standIn = learners.find(id => isReady(id) && nodes.mayVote(id))
    if (standIn !== undefined) return { type: 'change', change: { type: 'promote', id: standIn } }
  }

  const waitFor = (step: Wait['step'], id: ReplicaId): NextChange => {
    const waitsFor = isReachable(id) ? 'copy' : 'contact'
    return { type: 'wait', step, id, waitsFor }
  }
  const [absent] = missing
  const [lagging] = toPromote
  if (lagging !== undefined) return waitFor('promote', lagging)
  if (absent !== undefined && wanted.voters.includes(absent)) return waitFor('add-learner', absent)

  // All desired voters are now voting.
  const surplus = voters.filter(id => !wanted.voters.includes(id) && id !== status.id)
  const [first] = surplus
  if (first !== undefined) {
    const id = dispensable(voters, surplus, isReachable)
    if (id === undefined) return { type: 'wait', step: 'remove', id: first, waitsFor: 'majority' }
    return { type: 'change', change: { type: isWanted(id) ? 'demote' : 'remove', id } }
  }
  const [preferred] = wanted.voters
  if (preferred === undefined) return { type: 'done' }
  const transferable = wanted.voters.filter(id => id !== status.id && isTransferable(status, id, isReachable))
  const leastGap = Math.min(...transferable.map(codeGapOf))
  const able = transferable.filter(id => codeGapOf(id) === leastGap)
  const transferee = able.find(isFit) ?? able[0]
  if (!wanted.voters.includes(status.id) && voters.includes(status.id)) {
    return transferee === undefined ? waitFor('transfer', preferred) : { type: 'transfer', to: transferee }
  }
  const stray = learners.find(id => !isWanted(id))
  if (stray !== undefined) return { type: 'change', change: { type: 'remove', id: stray } }
  const ownGap = codeGapOf(status.id)
  if (transferee !== undefined && ownGap > leastGap) return { type: 'transfer', to: transferee }
  const candidates = ownGap === leastGap ? able.filter(isFit) : []
  const fewest = Math.min(...candidates.map(lossesOf))
  const own = isFit(status.id) ? lossesOf(status.id) : Number.POSITIVE_INFINITY
  const better = candidates.find(
    id => lossesOf(id) === fewest && (own > fewest || (own === fewest && id === preferred)),
  )
  if (better !== undefined) return { type: 'transfer', to: better }
  return absent === undefined ? { type: 'done' } : waitFor('add-learner', absent)
}

/**
 * Returns the next step towards a vote for a learner that has caught up. One more voter raises the quorum of an odd
 * number of voters. If one of them is down, the quorum could then depend on the new node, so that voter is demoted
 * first. It remains a learner, and can get its vote back.
 */
function promotion(id: ReplicaId, status: GroupStatus, wanted: Placement, nodes: ReplicaNodes): NextChange {
  const { voters } = status.configuration
  const down = voters.filter(nodes.isDown)
  const old = down.find(voter => !wanted.voters.includes(voter)) ?? down[0]
  if (old === undefined || voters.length % 2 === 0) return { type: 'change', change: { type: 'promote', id } }
  const responding = status.progress.filter(
    one =>
      one.voter && one.active && one.id !== status.id && nodes.isReachable(one.id) && !nodes.isDown(one.id),
  )
  // The leader responds too. The remaining voters are an even number, so their majority is at least two. It is also
  // the present quorum, so nothing could be committed during this wait anyway.
  if (1 + responding.length < majorityOf(voters.length - 1))
    return { type: 'wait', step: 'demote', id: old, waitsFor: 'majority' }
  return { type: 'change', change: { type: 'demote', id: old }, successor: id }
}

/**
 * Picks the voter to remove first. It prefers an unreachable one, and always leaves a reachable majority. A
 * configuration takes effect when it is appended, so without that majority neither it nor any later one could commit.
 */
function dispensable(
  voters: readonly ReplicaId[],
  surplus: readonly ReplicaId[],
  isReachable: (id: ReplicaId) => boolean,
): ReplicaId | undefined {
  const unreachableFirst = [...surplus].sort((a, b) => Number(isReachable(a)) - Number(isReachable(b)))
  return unreachableFirst.find(id => {
    const rest = voters.filter(other => other !== id)
    return rest.filter(isReachable).length >= majorityOf(rest.length)
  })
}

const isTransferable = (
  status: GroupStatus,
  id: ReplicaId,
  isReachable: (id: ReplicaId) => boolean,
): boolean =>
  isReachable(id) &&
  status.progress.some(
    follower => follower.id === id && follower.voter && follower.active && follower.caughtUp,
  )
