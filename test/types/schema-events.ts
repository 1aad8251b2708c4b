// With `typesFromSchemas`, events have the types of their schemas. `types.system.ts` compiles this file.
import {
  type AnyAggregate,
  type CodeOf,
  type Command,
  type CommandOf,
  defineAggregate,
  defineHandler,
  defineProcess,
  defineQuery,
  type EnvelopesOf,
  type EventOf,
  reject,
  type StateOf,
} from 'glyn-node'
import { given } from 'glyn-node/testing'
import { z } from 'zod'
import { type DataOf, same, type TypeOf } from './same.ts'

type Nothing = Record<never, never>
const cents = z.object({ cents: z.int() })
const commands = { Deposit: z.object({ amount: z.int().default(1) }) }
const base = { type: 'account', emptyState: 0 as number, commands, typesFromSchemas: true } as const
const toCents = (data: unknown) => ({ cents: (data as { euros: number }).euros * 100 })

// `Charged` is no longer written, and still reaches `apply` and all readers.
const account = defineAggregate({
  type: 'account',
  emptyState: { cents: 0, plan: 'none' },
  commands: { ...commands, Open: z.object({}), Close: z.object({}) },
  events: ['Opened', 'Deposited', 'Charged', 'Closed'],
  eventSchemas: {
    Opened: z.object({ plan: z.enum(['free', 'paid']), limits: z.tuple([z.int(), z.int()]) }),
    Deposited: cents,
    Charged: z.object({ fee: z.int() }),
    Closed: z.object({}),
  },
  typesFromSchemas: true,
  handle(state, command) {
    if (command.type === 'Open') return { type: 'Opened', data: { plan: 'free', limits: [0, 9] } }
    if (command.type === 'Close')
      return state.cents > 0 ? reject('not_empty', '') : { type: 'Closed', data: {} }
    same<typeof command.data, { amount: number }>()
    if (state.plan !== 'none') return [{ type: 'Deposited', data: { cents: command.data.amount } }]
    return [
      { type: 'Opened', data: { plan: 'paid', limits: [0, 9] } },
      ...[1, 2].map(cents => ({ type: 'Deposited', data: { cents } })),
    ]
  },
  apply(state, event) {
    switch (event.type) {
      case 'Opened':
        return { ...state, plan: event.data.plan }
      case 'Deposited':
        return { ...state, cents: state.cents + event.data.cents }
      case 'Charged':
        return { ...state, cents: state.cents - event.data.fee }
      case 'Closed':
        // @ts-expect-error: an empty schema has no fields
        return { ...state, cents: event.data.cents }
    }
  },
})
type Account = typeof account
same<
  EventOf<Account>,
  | { type: 'Opened'; data: { plan: 'free' | 'paid'; limits: [number, number] } }
  | { type: 'Deposited'; data: { cents: number } }
  | { type: 'Charged'; data: { fee: number } }
  | { type: 'Closed'; data: Nothing }
>()
same<CodeOf<Account>, 'not_empty'>()
same<StateOf<Account>, { cents: number; plan: string }>()
same<Extract<CommandOf<Account>, { type: 'Deposit' }>['data'], { amount?: number | undefined }>()
const filter = { aggregates: [account], eventTypes: ['Charged'] } as const
defineQuery({ name: 'fees', filter, handle: (_id, all) => same<(typeof all)[0]['data'], { fee: number }>() })
defineHandler({ name: 'fees', filter, handle: ({ data }) => same<typeof data, { fee: number }>() })
defineProcess({
  name: 'fees',
  filter,
  correlate: ({ data }) => data.fee.toFixed(),
  emptyState: {},
  react: () => [],
})
given(account, [{ type: 'Charged', data: { fee: 1 } }])
export const copy: AnyAggregate = defineAggregate({ ...account, snapshotEvery: 10 })

// Defaults and transforms never apply, and a schema validates the stored form of what `handle` returns.
const stored = defineAggregate({
  ...base,
  commands: { Note: z.object({ at: z.coerce.date() }) },
  eventSchemas: {
    Noted: z.object({ at: z.iso.datetime(), by: z.string().default(''), size: z.string().transform(Number) }),
    Dated: z.custom<{ at: Date }>(),
  },
  handle: (_state, { data }) => ({ type: 'Noted', data: { at: data.at, size: '1' } }),
  apply: state => state,
})
same<DataOf<typeof stored, 'Noted'>, { at: string; by?: string | undefined; size: string }>()
same<DataOf<typeof stored, 'Dated'>, { at: string }>()

// Schemas do not imply `events`, and an event without a schema has its inferred type.
const mixed = defineAggregate({
  ...base,
  eventSchemas: { Deposited: cents },
  handle: (state, { data }) =>
    state > 0
      ? { type: 'Deposited', data: { cents: data.amount } }
      : { type: 'Noted', data: { text: 'new', at: new Date(0) } },
  apply: (state, event) => (event.type === 'Noted' ? event.data.at.length : state + event.data.cents),
})
same<TypeOf<typeof mixed>, 'Deposited' | 'Noted'>()
same<Pick<DataOf<typeof mixed, 'Noted'>, 'text' | 'at'>, { text: string; at: Date }>()
const partlyListed = defineAggregate({
  ...base,
  events: ['Deposited', 'Noted'],
  eventSchemas: { Deposited: cents },
  handle: (_state, { data }) => ({ type: 'Noted', data }),
  apply: state => state,
})
same<DataOf<typeof partlyListed, 'Noted'>, { amount: number }>()

// The shape of the code does not matter: `apply` stands first, and the variable's `type` is only a string.
const reordered = defineAggregate({
  ...base,
  apply: (state, { data }) => state + data.cents,
  subject: ({ data }) => data.cents.toFixed(),
  handle(state, { data }) {
    const event = { type: 'Deposited', data: { cents: data.amount } }
    return state > 9 ? reject('full', '') : [event]
  },
  events: ['Deposited'],
  eventSchemas: { Deposited: cents },
  claims: state => [String(state)],
  ends: { events: ['Deposited'], keepFor: '1d' },
})
same<EnvelopesOf<typeof reordered>['type'], 'Deposited' | 'glyn.Forgotten' | 'glyn.Removed'>()
same<CodeOf<typeof reordered>, 'full' | 'claimed'>()

// Commands need no schemas, and the functions may declare their parameters.
const annotated = defineAggregate({
  type: 'account',
  emptyState: 0,
  eventSchemas: { Deposited: cents },
  typesFromSchemas: true,
  handle: (_state: number, { data }: Command<'Deposit', number>) => ({
    type: 'Deposited',
    data: { cents: data },
  }),
  apply: (state: number, _event: { type: string; data: unknown }) => state,
})
same<CommandOf<typeof annotated>, Command<'Deposit', number>>()
same<Extract<EventOf<typeof annotated>, { type: 'Deposited' }>['data'], { cents: number }>()

// The expected type of an inline definition does not override its own types.
export const inline: AnyAggregate[] = [
  defineAggregate({
    ...base,
    eventSchemas: { Deposited: cents },
    handle: (_state, { data }) => ({ type: 'Deposited', data: { cents: data.amount } }),
    apply: (state, { data }) => state + data.cents,
  }),
]

// The first of two deployments writes the older version, and reads the newest.
const first = defineAggregate({
  ...base,
  events: ['Deposited'],
  eventSchemas: { Deposited: cents },
  upcast: { Deposited: [data => ({ cents: (data as { euros: number }).euros * 100 })] },
  handle: (_state, { data }) => ({ type: 'Deposited', version: 1, data: { euros: data.amount } }),
  apply: (state, { data }) => state + data.cents,
})
same<EventOf<typeof first>, { type: 'Deposited'; data: { cents: number } }>()
given(first)
  .when({ type: 'Deposit' })
  .then({ type: 'Deposited', version: 1, data: { euros: 1 } })
const deposits = { ...base, eventSchemas: { Deposited: cents }, apply: (state: number) => state }
defineAggregate({
  ...deposits,
  upcast: { Deposited: { 1: data => data, 2: data => data, 3: toCents } },
  handle: (_state, { data }) => [{ type: 'Deposited', version: 3, data }],
})
defineAggregate({
  ...deposits,
  upcast: { Deposited: [data => data] },
  handle: () => ({ type: 'Deposited', version: 1, data: { euros: 1 } }),
})

// Mistakes.
defineAggregate({
  ...deposits,
  upcast: { Deposited: [toCents] },
  // @ts-expect-error: the older data lacks its version
  handle: (_state, { data }) => ({ type: 'Deposited', data: { euros: data.amount } }),
})
defineAggregate({
  ...deposits,
  upcast: { Deposited: [toCents] },
  // @ts-expect-error: version 2 is the newest
  handle: (_state, { data }) => ({ type: 'Deposited', version: 2, data: { euros: data.amount } }),
})
defineAggregate({
  ...deposits,
  // @ts-expect-error: without an upcaster, version 1 is the newest
  handle: (_state, { data }) => ({ type: 'Deposited', version: 1, data: { euros: data.amount } }),
})
defineAggregate({
  ...deposits,
  // @ts-expect-error: a field is missing
  handle: (_state, _command) => [{ type: 'Deposited', data: {} }],
})
defineAggregate({
  ...deposits,
  events: ['Deposited'],
  // @ts-expect-error: the type is misspelt
  handle: (_state, { data }) => ({ type: 'Depsoited', data: { cents: data.amount } }),
})
defineAggregate({
  ...deposits,
  handle: () => [],
  // @ts-expect-error: apply does not accept the schema's event
  apply: (state: number, _event: { type: 'Deposited'; data: { cents: number; euros: number } }) => state,
})
defineAggregate({
  ...deposits,
  // @ts-expect-error: apply forgets Charged
  emptyState: { cents: 0 },
  eventSchemas: { Deposited: cents, Charged: cents },
  handle: () => [],
  apply: (state, event) => (event.type === 'Deposited' ? state : undefined),
})
// @ts-expect-error: there are no schemas
defineAggregate({ ...base, handle: () => [], apply: state => state })

// Without `typesFromSchemas`, schemas only validate: they may omit fields, and describe events that `apply` ignores.
const validated = defineAggregate({
  type: 'account',
  emptyState: 0,
  commands,
  eventSchemas: { Deposited: cents, Charged: cents },
  handle: (_state, { data }) => ({ type: 'Deposited', data: { cents: data.amount, note: '' } }),
  apply: (state, { data }) => state + data.note.length,
})
same<EventOf<typeof validated>, { type: 'Deposited'; data: { cents: number; note: string } }>()
export const all = [validated as AnyAggregate].map(defineAggregate)
export const wrap = (...parameters: Parameters<typeof defineAggregate>) => defineAggregate(...parameters)
