// Folds the events of an internal aggregate straight from the local store, without asking its leader.

import type { AggregateKey } from '../core/aggregate/command.ts'
import type { LocalStore } from './store.ts'

const eventsPerRead = 1000

/**
 * Returns a function that yields the aggregate's state up to a log index, which must be committed and must not
 * decrease. Each call reads only the events that are new since the previous call. The events must not be encrypted.
 */
export function createAggregateFold<State, Event>(
  store: Pick<LocalStore, 'readAggregate'>,
  aggregate: {
    readonly key: AggregateKey
    readonly partition: number
    readonly emptyState: State
    readonly apply: (state: State, event: Event) => State
  },
): (throughIndex: number) => State {
  const { key, partition, apply } = aggregate
  let state = aggregate.emptyState
  let sequence = 0
  return throughIndex => {
    for (;;) {
      const range = { partition, fromSequence: sequence + 1, throughIndex, limit: eventsPerRead }
      const rows = store.readAggregate(key, range)
      for (const { type, data } of rows) {
        state = apply(state, { type, data: JSON.parse(data) } as Event)
        sequence += 1
      }
      if (rows.length < eventsPerRead) return state
    }
  }
}
