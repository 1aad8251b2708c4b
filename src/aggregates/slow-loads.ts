// Remembers the aggregates whose load was slow for lack of snapshots, for a note in `status`.
import type { AggregateKey } from '../core/aggregate/command.ts'
import { isSystemType } from '../core/aggregate/system-types.ts'
import { type AggregateActor, loadPageEvents } from './aggregate-actor.ts'

/** A load of more than one page that takes this long is slow. */
const slowMs = 500

export interface SlowLoad {
  readonly aggregate: AggregateKey
  readonly events: number
  readonly ms: number
}

export interface SlowLoads {
  loaded(actor: AggregateActor, ms: number): void
  /** The code of this type was replaced, and may take snapshots now. */
  forget(type: string): void
  /** Returns the slowest load of each type. */
  list(): readonly SlowLoad[]
}

export function createSlowLoads(): SlowLoads {
  const slowest = new Map<string, SlowLoad>()
  return {
    loaded({ key, definition, committedSequence, removedSequence }, ms) {
      const events = committedSequence - removedSequence
      // The definition is a substitute if this node lacks the type's code.
      const isApplicationCode = definition.type === key.type && !isSystemType(key.type)
      if (!isApplicationCode || definition.snapshotEvery !== undefined || events <= loadPageEvents) return
      if (ms >= (slowest.get(key.type)?.ms ?? slowMs)) slowest.set(key.type, { aggregate: key, events, ms })
    },
    forget: type => void slowest.delete(type),
    list: () => [...slowest.values()],
  }
}
