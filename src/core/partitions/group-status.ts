// What a node knows about its replica of a partition, whichever engine commits the log.
import type { Placement } from './placement.ts'
import type { ReplicaId } from './replica-id.ts'

export interface ReplicaProgress {
  readonly id: ReplicaId
  readonly voter: boolean
  readonly match: number
  /** True if the follower has responded recently. */
  readonly active: boolean
  /** True if the follower lags little enough to be promoted or take over. A learner must also keep up with new entries. */
  readonly caughtUp: boolean
}

export interface GroupStatus {
  readonly id: ReplicaId
  readonly role: 'follower' | 'pre-candidate' | 'candidate' | 'leader'
  readonly term: number
  readonly leader: ReplicaId | null
  readonly canServe: boolean
  readonly commitIndex: number
  /** The last index in memory or in the local store. `durableIndex` is the last one in the store. */
  readonly lastIndex: number
  readonly durableIndex: number
  /** The voters are the replicas that may lead. */
  readonly configuration: Placement
  readonly transferTarget: ReplicaId | null
  /** Empty unless this replica is the leader. */
  readonly progress: readonly ReplicaProgress[]
}
