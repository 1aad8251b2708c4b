// Computes the next single step that brings a group's configuration closer to the desired placement. It is pure and is
// called again after each step, so an interrupted move resumes where it stopped.
import type { GroupStatus } from '../core/group-status.ts'
import type { Placement } from '../core/placement.ts'
import type { ReplicaId } from '../core/replica-id.ts'
import { majorityOf } from '../raft/quorum.ts'
import type { ConfigurationChange } from '../raft/raft.ts'

export type NextChange =
  | { readonly type: 'change'; readonly change: ConfigurationChange }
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

/**
 * Returns the next step for a group. `status` is the leader's status.
 * - `isReachable` says whether a replica's node is connected.
 * - `isFit` is false for a node that others cannot dial or whose disk is slow. Such a node gets the leadership only
 *   from a leader that must leave and has no other choice.
 * - `lossesOf` counts the working members that a node cannot reach. The node with the fewest leads.
 * - `codeGapOf` rates the application code that a node cannot run. It outranks the other two, because missing code stops
 *   work, whereas they only slow it down.
 */
export function nextChange(
  status: GroupStatus,
  wanted: Placement,
  isReachable: (id: ReplicaId) => boolean,
  isFit: (id: ReplicaId) => boolean = () => true,
  lossesOf: (id: ReplicaId) => number = () => 0,
  codeGapOf: (id: ReplicaId) => number = () => 0,
): NextChange {
  const { voters, learners } = status.configuration
  const members = [...voters, ...learners]
  const isWanted = (id: ReplicaId): boolean => wanted.voters.includes(id) || wanted.learners.includes(id)

  // Promote before adding another learner, because there may be no copy capacity for that until this one is done.
  const toPromote = wanted.voters.filter(id => learners.includes(id))
  const ready = toPromote.find(id =>
    status.progress.some(follower => follower.id === id && follower.caughtUp && follower.active),
  )
  if (ready !== undefined) return { type: 'change', change: { type: 'promote', id: ready } }

  const missing = [...wanted.voters, ...wanted.learners].filter(id => !members.includes(id))
  const toAdd = missing.find(isReachable)
  if (toAdd !== undefined) return { type: 'change', change: { type: 'add-learner', id: toAdd } }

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
