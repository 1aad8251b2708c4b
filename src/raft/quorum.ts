// Quorum arithmetic for commit indexes, read rounds and votes.
import type { ReplicaId } from '../core/partitions/replica-id.ts'

export const majorityOf = (voters: number): number => Math.floor(voters / 2) + 1

/**
 * Returns the highest value that a majority of voters has reached, such as a match index or a read round. Returns 0 if
 * there are no voters (rule R5).
 */
export function reachedByMajority(values: readonly number[]): number {
  const descending = values.toSorted((a, b) => b - a)
  return descending[majorityOf(values.length) - 1] ?? 0
}

export type VoteResult = 'won' | 'lost' | 'pending'

/** Votes from non-voters are ignored. An election without voters cannot be won. */
export function voteResult(voters: readonly ReplicaId[], votes: ReadonlyMap<ReplicaId, boolean>): VoteResult {
  const majority = majorityOf(voters.length)
  let granted = 0
  let refused = 0
  for (const voter of voters) {
    const vote = votes.get(voter)
    if (vote === true) granted += 1
    else if (vote === false) refused += 1
  }
  if (granted >= majority) return 'won'
  return voters.length - refused < majority ? 'lost' : 'pending'
}
