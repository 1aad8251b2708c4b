// What must compile, and what must not, of defineAggregate. `types.system.ts` compiles it.
import {
  type AnyAggregate,
  type CodeOf,
  type Command,
  type CommandOf,
  defineAggregate,
  type EventOf,
  reject,
  type StateOf,
} from 'glyn-node'
import { z } from 'zod'
import { same } from './same.ts'

type Nothing = Record<never, never>

// Nothing is annotated: commands from the schemas, events from what handle returns.
const counter = defineAggregate({
  type: 'counter',
  emptyState: { total: 0 },
  commands: { Add: z.object({ by: z.number().default(1) }), Clear: z.object({}) },
  handle(state, command) {
    if (command.type === 'Clear') return state.total === 0 ? [] : { type: 'Cleared', data: {} }
    if (state.total + command.data.by > 10) return reject('too_much', 'at most 10')
    if (command.data.by < 0) return reject('negative', 'no')
    return [{ type: 'Added', data: { by: command.data.by } }]
  },
  apply(state, event) {
    return event.type === 'Added' ? { total: state.total + event.data.by } : { total: 0 }
  },
})
type C = typeof counter
same<CodeOf<C>, 'too_much' | 'negative'>()
same<
  CommandOf<C>,
  | { readonly type: 'Add'; readonly data: { by?: number | undefined } }
  | { readonly type: 'Clear'; readonly data: Record<string, never> }
>()
same<EventOf<C>, { type: 'Added'; data: { by: number } } | { type: 'Cleared'; data: Nothing }>()
same<StateOf<C>, { total: number }>()

// No schemas: all from the types of the functions.
interface Account {
  readonly status: 'unopened' | 'open'
  readonly balance: number
}
type BC = { type: 'Open'; data: Nothing } | { type: 'Deposit'; data: { amount: number } }
type BE = { type: 'Opened'; data: Nothing } | { type: 'Deposited'; data: { amount: number } }
const account = defineAggregate({
  type: 'account',
  emptyState: { status: 'unopened', balance: 0 },
  handle(state: Account, command: BC) {
    if (command.type === 'Open')
      return state.status === 'open' ? reject('open_already', '') : { type: 'Opened', data: {} }
    return { type: 'Deposited', data: command.data }
  },
  apply(state: Account, event: BE): Account {
    return event.type === 'Opened' ? { ...state, status: 'open' } : { ...state, balance: event.data.amount }
  },
})
type A = typeof account
same<CodeOf<A>, 'open_already'>()
same<CommandOf<A>, BC>()
same<EventOf<A>, BE>()
same<StateOf<A>, Account>()

// By hand.
const explicit = defineAggregate<Account, BC, BE>({
  type: 'account',
  emptyState: { status: 'unopened', balance: 0 },
  handle: (state, command) =>
    command.type === 'Open' ? reject('no', String(state.status)) : { type: 'Deposited', data: command.data },
  apply: state => state,
})
same<CodeOf<typeof explicit>, string>()
same<CommandOf<typeof explicit>, BC>()
const explicit4 = defineAggregate<Account, BC, BE, 'no'>({
  type: 'account',
  emptyState: { status: 'unopened', balance: 0 },
  handle: (state, command) =>
    command.type === 'Open' ? reject('no', String(state.status)) : { type: 'Deposited', data: command.data },
  apply: state => state,
})
same<CodeOf<typeof explicit4>, 'no'>()
const never = defineAggregate({
  type: 'never',
  emptyState: 0,
  handle: (_state, command: Command<'Add', number>) => ({ type: 'Added', data: command.data }),
  apply: (state, event) => state + event.data,
})
same<CodeOf<typeof never>, never>()
same<EventOf<typeof never>, { type: 'Added'; data: number }>()

// A list only, and an upcast.
const list = defineAggregate({
  type: 'list',
  emptyState: { total: 0 },
  commands: { Add: z.object({ by: z.number().default(1) }) },
  handle: (_state, { data }) => [
    { type: 'Added', version: 2, data: { by: data.by } },
    { type: 'Told', data: {} },
  ],
  apply: (state, event) => (event.type === 'Added' ? { total: state.total + event.data.by } : state),
  upcast: { Added: [data => data] },
})
same<EventOf<typeof list>['type'], 'Added' | 'Told'>()
same<Extract<EventOf<typeof list>, { type: 'Added' }>['data'], { by: number }>()
same<CodeOf<typeof list>, never>()
defineAggregate({
  type: 'wrong',
  emptyState: 0,
  handle: (_state, command: Command<'Add', number>) => [{ type: 'Added', data: command.data }],
  apply: state => state,
  // @ts-expect-error: there is no such event
  upcast: { Nothing: [data => data] },
})

// Events of former days: apply knows more than handle yields.
const old = defineAggregate({
  type: 'old',
  emptyState: { status: 'unopened', balance: 0 },
  handle(_state: Account, command: BC) {
    return command.type === 'Open' ? [{ type: 'Opened' as const, data: {} }] : []
  },
  apply(state: Account, event: BE): Account {
    return event.type === 'Opened' ? { ...state, status: 'open' } : { ...state, balance: event.data.amount }
  },
})
same<EventOf<typeof old>, BE>()
defineAggregate({
  type: 'unknown',
  emptyState: { status: 'unopened', balance: 0 },
  handle(_state: Account, _command: BC) {
    return { type: 'Closed', data: {} }
  },
  // @ts-expect-error: apply does not know Closed
  apply(state: Account, _event: BE): Account {
    return state
  },
})
defineAggregate({
  type: 'unknown',
  emptyState: { total: 0 },
  commands: { Add: z.object({ by: z.number() }) },
  handle(_state, _command) {
    // @ts-expect-error
    _command.data.nope
    return { type: 'Added', data: { n: 1 } }
  },
  apply(state, event) {
    // @ts-expect-error
    event.data.by
    return { total: state.total + event.data.n }
  },
})

export const all: readonly AnyAggregate[] = [counter, account, explicit, explicit4, never, old, list]

defineAggregate({
  type: 'wrong',
  emptyState: { total: 0 },
  commands: { Add: z.object({ by: z.number() }) },
  // @ts-expect-error: a state is no event
  handle: (_state, command) => ({ total: command.data.by }),
  apply: state => state,
})
// @ts-expect-error: apply is missing
defineAggregate({ type: 'wrong', emptyState: 0, handle: (): [] => [] })
// @ts-expect-error: handle has to be there
defineAggregate<number>({ type: 'wrong', emptyState: 0, apply: state => state })
defineAggregate<number, Command<'Add', number>, { type: 'Added'; data: number }, 'no'>({
  type: 'wrong',
  emptyState: 0,
  // @ts-expect-error: that code is not declared
  handle: () => reject('other', 'text'),
  apply: state => state,
})
// @ts-expect-error: it is a promise
defineAggregate({ type: 'wrong', emptyState: 0, handle: async () => [], apply: (state: number) => state })

// Nothing after an event is no state.
defineAggregate({
  type: 'wrong',
  // @ts-expect-error: apply forgets Removed
  emptyState: { total: 0 },
  handle: (_state, { data }: Command<'Add' | 'Remove', number>) =>
    data < 0 ? { type: 'Removed', data } : { type: 'Added', data },
  apply: (state, event) => (event.type === 'Added' ? { total: state.total + event.data } : undefined),
})
// What was nothing before any event may be nothing again, and lists get their type from what apply adds.
interface Seat {
  readonly guest: string
}
const seat = defineAggregate({
  type: 'seat',
  emptyState: undefined,
  handle: (_seat: Seat | undefined, { data }: Command<'Take' | 'Leave', string>) =>
    data === '' ? { type: 'Left', data } : { type: 'Taken', data },
  apply: (_seat, event) => (event.type === 'Taken' ? { guest: event.data } : undefined),
})
same<StateOf<typeof seat>, Seat | undefined>()
const basket = defineAggregate({
  type: 'basket',
  emptyState: { items: [] },
  handle: (_state, { data }: Command<'Add', string>) => ({ type: 'Added', data }),
  apply: (state, event) => ({ items: [...state.items, event.data] }),
})
same<StateOf<typeof basket>, { items: string[] }>()
// biome-ignore lint/suspicious/noExplicitAny: as people write it who want no types.
defineAggregate<any, any, any>({ type: 'any', emptyState: {}, handle: () => [], apply: () => undefined })
// A type of event that was renamed: nobody yields it any more.
const member = defineAggregate({
  type: 'member',
  emptyState: { name: '' },
  events: ['Registered'],
  handle: (_state, command: Command<'Register', { name: string }>) => ({
    type: 'Registered',
    data: { name: command.data.name },
  }),
  apply: (_state, event) => ({ name: event.data.name }),
  upcast: {
    Joined: { to: 'Registered' },
    Entered: { steps: [data => ({ name: data })], to: 'Joined' },
    Registered: [data => data],
  },
})
same<EventOf<typeof member>, { type: 'Registered'; data: { name: string } }>()
// One that has become several, or none.
const parcel = defineAggregate({
  type: 'parcel',
  emptyState: { paid: 0 },
  events: ['Paid', 'Shipped'],
  handle: (_state, { data }: Command<'Pay' | 'Ship', { amount: number }>) =>
    data.amount > 0 ? { type: 'Paid', data } : { type: 'Shipped', data: {} },
  apply: (state, event) => (event.type === 'Paid' ? { paid: state.paid + event.data.amount } : state),
  upcast: {
    PaidAndShipped: {
      into: ['Paid', 'Shipped'],
      split: (data: { amount: number }) => [
        { type: 'Paid', data },
        { type: 'Shipped', data: {} },
      ],
    },
    Printed: { into: [] },
    Paid: [data => data],
  },
})
same<
  EventOf<typeof parcel>,
  { type: 'Paid'; data: { amount: number } } | { type: 'Shipped'; data: Nothing }
>()
defineAggregate({
  type: 'wrong',
  emptyState: 0,
  handle: (_state, command: Command<'Add', number>) => [{ type: 'Added', data: command.data }],
  apply: state => state,
  // @ts-expect-error: a part is an event
  upcast: { Both: { into: ['Added'], split: () => ['Added'] } },
})
defineAggregate<Account, BC, BE>({
  type: 'account',
  emptyState: { status: 'unopened', balance: 0 },
  handle: () => [],
  apply: state => state,
  upcast: { Paid: { to: 'Deposited' }, Opened: [data => data], Old: { into: ['Opened'], split: () => [] } },
})
// What is unique in the cluster is said of the state, and adds a code to the rejections.
const guest = defineAggregate({
  type: 'guest',
  emptyState: { email: '' },
  claims: ({ email }) => (email === '' ? [] : [`email:${email}`]),
  handle: (state, { data }: Command<'Register', { email: string }>) =>
    state.email === data.email ? reject('same', 'it is that already') : { type: 'Registered', data },
  apply: (_state, event) => ({ email: event.data.email }),
})
same<CodeOf<typeof guest>, 'same' | 'claimed'>()
same<StateOf<typeof guest>, { email: string }>()
same<EventOf<typeof guest>, { type: 'Registered'; data: { email: string } }>()
const visitor = defineAggregate({
  type: 'visitor',
  emptyState: { email: '' },
  commands: { Register: z.object({ email: z.string() }) },
  handle: (_state, { data }) => ({ type: 'Registered', data }),
  apply: (_state, event) => ({ email: event.data.email }),
  claims: (state, id) => [state.email, id],
})
same<CodeOf<typeof visitor>, 'claimed'>()
// Others of its group reject with codes of their own.
const chair = defineAggregate({
  type: 'chair',
  grouped: true,
  emptyState: {},
  commands: { Take: z.object({}) },
  handle: () => (Date.now() > 0 ? reject('closed', '') : { type: 'Taken', data: {} }),
  apply: state => state,
})
same<CodeOf<typeof chair>, 'closed' | (string & {})>()
const desk = defineAggregate({
  type: 'desk',
  grouped: 'office',
  emptyState: { isFree: true },
  commands: { Take: z.object({}) },
  handle(_state, _command, { group }) {
    group.execute(chair, 'chair-1', { type: 'Take', data: {} })
    // @ts-expect-error a chair has no such command
    group.execute(chair, 'chair-1', { type: 'Fold', data: {} })
    return Date.now() > 0 ? reject('closed', '') : { type: 'Taken', data: {} }
  },
  apply: state => state,
})
same<CodeOf<typeof desk>, 'closed' | (string & {})>()
// Code for 0.10.0 may read the field into a boolean.
same<typeof chair.grouped, boolean | string | undefined>()
defineAggregate<object>({
  type: 'lamp',
  grouped: 'office',
  emptyState: {},
  handle: () => [],
  apply: state => state,
})
// @ts-expect-error a list is asked for
defineAggregate({ ...account, claims: () => 'email' })
defineAggregate({
  type: 'misspelt',
  emptyState: { email: '' },
  handle: (_state, { data }: Command<'Register', { email: string }>) => ({ type: 'Registered', data }),
  apply: (_state, event) => ({ email: event.data.email }),
  // @ts-expect-error the state has no such field
  claims: ({ mail }) => [mail],
})
