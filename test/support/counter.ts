// The aggregate that most cluster tests use.
import { defineAggregate, reject } from '../../src/core/aggregate/aggregate.ts'
import type { Command } from '../../src/core/aggregate/command.ts'
import type { DomainEvent } from '../../src/core/events/event.ts'

interface CounterState {
  readonly total: number
}

export const counter = defineAggregate<CounterState, Command, DomainEvent<'Added', { by: number }>>({
  type: 'counter',
  emptyState: { total: 0 },
  snapshotEvery: 50,
  handle(state, command) {
    const { by } = command.data as { by: number }
    if (command.type === 'Look') return []
    if (state.total + by < 0) return reject('below_zero', `total is ${state.total}, asked to add ${by}`)
    return { type: 'Added', data: { by } }
  },
  apply: (state, event) => ({ total: state.total + event.data.by }),
})
