// Tells which aggregates an erasure has changed. Their destroyed keys say so even after a carry has removed the erased events.
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import type { Clock } from '../../core/clock.ts'
import type { KeyStore } from '../../store/key-store.ts'

/** The key of a subject that is already erased can arrive later, without changing the count of subjects. */
const cacheMs = 5000

export interface ErasedAggregatesNeeds {
  readonly clock: Clock
  readonly keys: Pick<KeyStore, 'countForgotten' | 'destroyed'>
}

export function createIsErased({ clock, keys }: ErasedAggregatesNeeds): (aggregate: AggregateKey) => boolean {
  let cached = { names: new Set<string>(), subjects: 0, untilMs: 0 }
  return aggregate => {
    const subjects = keys.countForgotten()
    if (subjects !== cached.subjects || clock.now() >= cached.untilMs) {
      const names = new Set(keys.destroyed().map(key => aggregateName(key.aggregate)))
      cached = { names, subjects, untilMs: clock.now() + cacheMs }
    }
    return cached.names.has(aggregateName(aggregate))
  }
}
