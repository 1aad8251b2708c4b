// Definitions whose fields stand in an unusual order keep their types. `types.system.ts` compiles this file.
import {
  defineActivity,
  defineAggregate,
  defineAnswer,
  defineHandler,
  defineProcess,
  defineQuery,
  type EventOf,
  type StateOf,
} from 'glyn-node'
import { z } from 'zod'
import { same } from './same.ts'

type Registered = { type: 'Registered'; data: { name: string } }
const evolve = (_state: { name: string }, event: Registered) => event.data
const commands = { Register: z.object({ name: z.string() }) }

// Only the functions that receive events must follow `handle`.
const customer = defineAggregate({
  claims: state => [state.name],
  ends: { events: ['Registered'], keepFor: '30d' },
  handle: (_state, { data }) => ({ type: 'Registered', data }),
  forgotten: (state, type) => (type === 'Registered' ? { name: '' } : state),
  subject: event => event.data.name,
  apply: (_state, event) => ({ name: event.data.name }),
  commands,
  emptyState: { name: '' },
  type: 'customer',
})
same<EventOf<typeof customer>, Registered>()
same<StateOf<typeof customer>, { name: string }>()

// Above `handle`, a function may pass its event on, or declare its type.
const passesOn = defineAggregate({
  type: 'customer',
  emptyState: { name: '' },
  commands,
  apply: (state, event) => evolve(state, event),
  handle: (_state, { data }) => ({ type: 'Registered', data }),
})
same<EventOf<typeof passesOn>, Registered>()
const declares = defineAggregate({
  type: 'customer',
  emptyState: { name: '' },
  commands,
  subject: event => event.data.name,
  apply: evolve,
  handle: (_state, { data }) => ({ type: 'Registered', data }),
})
same<EventOf<typeof declares>, Registered>()

// An aggregate that returns no events has none.
const empty = defineAggregate({
  type: 'empty',
  emptyState: 0,
  commands,
  handle: (_state, _command) => [],
  apply: (_state, event) => event satisfies never,
})
same<EventOf<typeof empty>, never>()

// Readers take their types from values, wherever those stand.
const filter = { aggregates: [customer], eventTypes: ['Registered'] } as const
defineQuery({
  answer: {
    top: defineAnswer({
      answer: (_db, { limit }) => same<typeof limit, number>(),
      parameters: z.object({ limit: z.int() }),
    }),
  },
  handle: (_id, events) => same<(typeof events)[number]['data'], Registered['data']>(),
  filter,
  name: 'customers',
})
defineHandler({ handle: ({ data }) => same<typeof data, Registered['data']>(), filter, name: 'welcome' })
defineActivity({
  rejected: ({ data }) => same<typeof data, Registered['data']>(),
  onGiveUp: ({ data }) => same<typeof data, Registered['data']>(),
  handle: ({ data }) => same<typeof data, Registered['data']>(),
  filter,
  name: 'verify',
})
defineProcess({
  rejected: state => same<typeof state, { count: number }>(),
  restartOn: ({ data }) => data.name === '',
  react: ({ count }, { data }) => ({ state: { count: count + data.name.length } }),
  correlate: ({ data }) => data.name,
  emptyState: { count: 0 },
  filter,
  name: 'onboarding',
})
