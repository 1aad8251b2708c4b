// Starts and stops the reactions of a partition with its leadership. On a shared store, they start once the store has
// confirmed the commit index.
import type { Clock } from '../../core/clock.ts'
import type { Log } from '../../core/log.ts'
import type { SharedFeed } from '../../pubsub/shared-feed.ts'
import type { RoleChange } from '../../raft/raft.ts'
import type { PartitionEngine } from '../../replication/partition-engine.ts'
import { pause } from '../../time/waiting.ts'
import type { Reactions } from './reactions.ts'

/** The retry delay for an unreachable shared store. */
const retryDelayMs = 500

export interface ReactionLeadership {
  roleChanged(partition: number, change: RoleChange): void
  /** Prevents reactions from starting on further partitions. */
  stop(): void
}

export function createReactionLeadership(init: {
  readonly self: string
  readonly clock: Clock
  readonly log: Log
  readonly engine: PartitionEngine
  readonly reactions: Reactions
  readonly sharedFeed: SharedFeed | undefined
}): ReactionLeadership {
  const { self, clock, log, engine, reactions, sharedFeed } = init
  let isStopped = false

  async function leadShared(from: SharedFeed, partition: number, term: number): Promise<void> {
    const isLeading = (): boolean => {
      const known = engine.leaderOf(partition)
      return !isStopped && known?.leader === self && known.term === term
    }
    while (isLeading()) {
      try {
        const commitIndex = await from.log.verify(partition)
        if (!isLeading()) return
        reactions.lead(partition, { term, commitIndex, truncation: from.log.truncationOf(partition) })
        // Appends during the request were announced before the reactions were listening.
        reactions.committed(partition, from.headOf(partition))
        return
      } catch (error) {
        log.debug({ partition, error: String(error) }, 'reactions: the store cannot be reached yet')
        await pause(clock, retryDelayMs)
      }
    }
  }

  // Restart the reactions, so that they detect the truncation and halt.
  sharedFeed?.onTruncated(({ partition }) => {
    const status = engine.status(partition)
    if (status?.role !== 'leader' || !status.canServe) return
    reactions.leave(partition)
    void leadShared(sharedFeed, partition, status.term)
  })

  return {
    roleChanged(partition, { role, term, canServe }) {
      if (role !== 'leader') reactions.leave(partition)
      else if (canServe && sharedFeed !== undefined) void leadShared(sharedFeed, partition, term)
      else if (canServe)
        reactions.lead(partition, { term, commitIndex: engine.status(partition)?.commitIndex ?? 0 })
    },
    stop() {
      isStopped = true
    },
  }
}
