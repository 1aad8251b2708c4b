// Assembles deletion and retention for a real or simulated node.
import type { Clock } from '../../core/clock.ts'
import type { Log } from '../../core/log.ts'
import type { NodeParts } from '../../node/node-parts.ts'
import type { LocalStore } from '../../store/store.ts'
import { createDeleteAggregate, type DeleteAggregate } from './delete-aggregate.ts'
import { type BlockerFinderInit, createBlockerFinder } from './find-blockers.ts'
import { createRetentionRules, type RetentionRulesInit } from './retention-rules.ts'
import { type BlockedRemoval, blockedBySharedStore, startSweeper } from './sweeper.ts'

export interface RunningRetention {
  readonly deleteAggregate: DeleteAggregate
  /** Returns the blocked removals in the partitions that this node leads. */
  blocked(): readonly BlockedRemoval[]
}

/** Starts reporting this node's blockers, so its queries must already be started. Sweeps until `closed` is aborted. */
export function startRetention(
  init: Omit<BlockerFinderInit, 'parts'> & {
    readonly clock: Clock
    readonly log: Log
    readonly parts: NodeParts
    readonly aggregates: RetentionRulesInit['aggregates']
    /** Null on a shared store. */
    readonly store: Pick<LocalStore, 'readPartition' | 'fetch' | 'compresses' | 'eventKinds'> | null
    readonly closed: AbortSignal
  },
): RunningRetention {
  const { clock, store } = init
  const blockerFinder = createBlockerFinder(init)
  const rules = createRetentionRules({
    ...init,
    blockerFinder,
    compresses: store?.compresses === true,
    eventKinds: () => store?.eventKinds() ?? [],
  })
  return {
    deleteAggregate: createDeleteAggregate({ ...init, blockerFinder }),
    blocked:
      store === null ? () => blockedBySharedStore(rules(), clock) : startSweeper({ ...init, store, rules }),
  }
}
