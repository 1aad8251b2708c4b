// Assembles deletion and retention for a real or simulated node.
import type { Clock } from '../../core/clock.ts'
import type { Log } from '../../core/log.ts'
import type { LocalStore } from '../../store/store.ts'
import type { NodeParts } from '../parts/node-parts.ts'
import { createDeleteAggregate, type DeleteAggregate } from './delete-aggregate.ts'
import { createHolders, type HoldersInit } from './holders.ts'
import { createRules, type RulesInit } from './retention-rules.ts'
import { type HeldUp, keptByStore, startSweeper } from './sweeper.ts'

export interface Removals {
  readonly deleteAggregate: DeleteAggregate
  /** Returns the blocked removals in the partitions that this node leads. */
  heldUp(): readonly HeldUp[]
}

/** Starts reporting this node's blockers, so its queries must already be started. Sweeps until `closed` is aborted. */
export function startRemovals(
  init: Omit<HoldersInit, 'parts'> & {
    readonly clock: Clock
    readonly log: Log
    readonly parts: NodeParts
    readonly aggregates: RulesInit['aggregates']
    /** Null on a shared store. */
    readonly store: Pick<LocalStore, 'readPartition' | 'fetch' | 'compresses' | 'eventKinds'> | null
    readonly closed: AbortSignal
  },
): Removals {
  const { clock, store } = init
  const blockerFinder = createHolders(init)
  const rules = createRules({
    ...{ ...init, holders: blockerFinder, compresses: store?.compresses === true },
    eventKinds: () => store?.eventKinds() ?? [],
  })
  return {
    deleteAggregate: createDeleteAggregate({ ...init, holders: blockerFinder }),
    heldUp: store === null ? () => keptByStore(rules(), clock) : startSweeper({ ...init, store, rules }),
  }
}
