// All that removes events on one node, put together: for real nodes, and for simulated ones.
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
  /** Of the partitions that this node leads. */
  heldUp(): readonly HeldUp[]
}

/** From now on this node answers who holds up a removal here, so its queries have to be started. Sweeps until `closed`. */
export function startRemovals(
  init: Omit<HoldersInit, 'parts'> & {
    readonly clock: Clock
    readonly log: Log
    readonly parts: NodeParts
    readonly aggregates: RulesInit['aggregates']
    /** Null: the events rest in a shared store. */
    readonly store: Pick<LocalStore, 'readPartition' | 'fetch' | 'compresses' | 'eventKinds'> | null
    readonly closed: AbortSignal
  },
): Removals {
  const { clock, store } = init
  const holders = createHolders(init)
  const rules = createRules({
    ...{ ...init, holders, compresses: store?.compresses === true },
    eventKinds: () => store?.eventKinds() ?? [],
  })
  return {
    deleteAggregate: createDeleteAggregate({ ...init, holders }),
    heldUp: store === null ? () => keptByStore(rules(), clock) : startSweeper({ ...init, store, rules }),
  }
}
