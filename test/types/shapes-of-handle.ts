// However `handle` is written, its events and rejection codes are all inferred. `types.system.ts` compiles this file.
import {
  type CodeOf,
  type Command,
  type Decision,
  type DomainEvent,
  defineAggregate,
  defineHandler,
  defineProcess,
  defineQuery,
  type EnvelopesOf,
  type EventOf,
  type GlynNode,
  type ReceivedEvent,
  type Rejection,
  reject,
} from 'glyn-node'
import { z } from 'zod'
import { type DataOf, same, type TypeOf } from './same.ts'

const commands = {
  Take: z.object({ day: z.string(), days: z.array(z.string()), isPaid: z.boolean() }),
  Free: z.object({ count: z.int() }),
}
const base = { type: 'calendar', emptyState: { count: 0 }, commands }

// Lists in two branches.
{
  const calendar = defineAggregate({
    ...base,
    handle(_state, { type, data }) {
      if (type === 'Free') return [{ type: 'Freed', data }]
      return [{ type: 'Taken', data: { day: data.day } }]
    },
    apply: (_state, { type, data }) => ({ count: type === 'Freed' ? data.count : data.day.length }),
  })
  same<TypeOf<typeof calendar>, 'Freed' | 'Taken'>()
  same<DataOf<typeof calendar, 'Taken'>['day'], string>()
}
// Lists in two branches, and an `apply` that ignores its event.
{
  const calendar = defineAggregate({
    ...base,
    handle: (_state, { type, data }) =>
      type === 'Free' ? [{ type: 'Freed', data: {} }] : [{ type: 'Taken', data }],
    apply: state => state,
  })
  same<TypeOf<typeof calendar>, 'Freed' | 'Taken'>()
}
// Lists of different lengths, an empty list, a single event and rejections.
{
  const calendar = defineAggregate({
    ...base,
    handle(state, { type, data }) {
      if (state.count > 9) return reject('full', '')
      if (type === 'Free') return state.count === 0 ? [] : [{ type: 'Freed', data }]
      if (data.day === '') return reject('no_day', '')
      if (!data.isPaid) return { type: 'Held', data: {} }
      return [
        { type: 'Taken', data: { day: data.day } },
        { type: 'Paid', data: { cents: 1 } },
      ]
    },
    apply: state => state,
  })
  same<TypeOf<typeof calendar>, 'Freed' | 'Held' | 'Taken' | 'Paid'>()
  same<CodeOf<typeof calendar>, 'full' | 'no_day'>()
}
// A list in each case of a `switch`, without schemas.
{
  const calendar = defineAggregate({
    type: 'calendar',
    emptyState: 0,
    handle(_state, command: Command<'Take', string> | Command<'Free', number>) {
      switch (command.type) {
        case 'Take':
          return [{ type: 'Taken', data: command.data }]
        case 'Free':
          return [{ type: 'Freed', data: command.data }]
      }
    },
    apply: state => state,
  })
  same<TypeOf<typeof calendar>, 'Freed' | 'Taken'>()
  same<DataOf<typeof calendar, 'Freed'>, number>()
}
// Two lists with the same event type and different data.
{
  const calendar = defineAggregate({
    ...base,
    handle: (_state, { type, data }) =>
      type === 'Free' ? [{ type: 'Set', data: { to: null } }] : [{ type: 'Set', data: { to: data.day } }],
    apply: state => state,
  })
  same<DataOf<typeof calendar, 'Set'>['to'], string | null>()
}
// A single event in each branch.
{
  const calendar = defineAggregate({
    ...base,
    handle(_state, { type, data }) {
      if (type === 'Free') return { type: 'Freed', data: { count: data.count } }
      return data.isPaid ? { type: 'Taken', data: { day: data.day } } : reject('unpaid', '')
    },
    // A field of another event reads as undefined.
    apply: (_state, { data }) => ({ count: data.count ?? 0 }),
  })
  same<TypeOf<typeof calendar>, 'Freed' | 'Taken'>()
  same<CodeOf<typeof calendar>, 'unpaid'>()
}
// A mapped list.
{
  const calendar = defineAggregate({
    ...base,
    handle: (_state, { type, data }) =>
      type === 'Free' ? { type: 'Freed', data } : data.days.map(day => ({ type: 'Taken', data: { day } })),
    apply: state => state,
  })
  same<TypeOf<typeof calendar>, 'Freed' | 'Taken'>()
  same<DataOf<typeof calendar, 'Taken'>['day'], string>()
}
// A mapped list and a literal list.
{
  const calendar = defineAggregate({
    ...base,
    handle: (_state, { type, data }) =>
      type === 'Free' ? [{ type: 'Freed', data }] : data.days.map(day => ({ type: 'Taken', data: { day } })),
    apply: state => state,
  })
  same<TypeOf<typeof calendar>, 'Freed' | 'Taken'>()
}
// A list from `flatMap`.
{
  const calendar = defineAggregate({
    ...base,
    handle: (_state, { type, data }) =>
      type === 'Free'
        ? [{ type: 'Freed', data }]
        : data.days.flatMap(day => (day === '' ? [] : [{ type: 'Taken', data: { day } }])),
    apply: state => state,
  })
  same<TypeOf<typeof calendar>, 'Freed' | 'Taken'>()
}
// A mapped list that is spread, and a second list. After `...`, only `as const` keeps the name of an event.
{
  const calendar = defineAggregate({
    ...base,
    handle: (_state, { type, data }) =>
      type === 'Free'
        ? [{ type: 'Freed', data }]
        : [...data.days.map(day => ({ type: 'Taken' as const, data: { day } })), { type: 'Paid', data: {} }],
    apply: state => state,
  })
  same<TypeOf<typeof calendar>, 'Freed' | 'Taken' | 'Paid'>()
}
// An optional event that is spread without `as const` stands for every name that no other event has.
{
  const calendar = defineAggregate({
    ...base,
    handle: (state, { type, data }) =>
      type === 'Free'
        ? [{ type: 'Freed', data }]
        : [{ type: 'Taken', data }, ...(state.count === 9 ? [{ type: 'Filled', data: { total: 10 } }] : [])],
    apply: state => state,
  })
  defineHandler({
    name: 'filled',
    filter: { aggregates: [calendar], eventTypes: ['Filled'] },
    handle: ({ type, data }) => same<[typeof type, typeof data.total], ['Filled', number]>(),
  })
  defineHandler({
    name: 'taken',
    filter: { aggregates: [calendar], eventTypes: ['Taken'] },
    handle: ({ data }) => same<typeof data.day, string>(),
  })
}
// A list that is spread without `as const`, and a declared `apply`.
{
  const calendar = defineAggregate({
    ...base,
    handle: (_state, { type, data }) =>
      type === 'Free' ? reject('no', '') : [...data.days.map(day => ({ type: 'Taken', data: { day } }))],
    apply: (state, _event: Taken) => state,
    claims: (_state, id) => [id],
  })
  same<CodeOf<typeof calendar>, 'no' | 'claimed'>()
}
// A list without its falsy items.
{
  const calendar = defineAggregate({
    ...base,
    handle: (state, { data }) =>
      [{ type: 'Changed' as const, data }, state.count === 9 && { type: 'Filled' as const, data }].filter(
        Boolean,
      ),
    apply: state => state,
  })
  same<TypeOf<typeof calendar>, 'Changed' | 'Filled'>()
}
// An optional event with a constant type that is spread, and a second list.
{
  const calendar = defineAggregate({
    ...base,
    handle(state, { type, data }) {
      if (type === 'Free') return [{ type: 'Freed', data }]
      const filled = state.count === 9 ? [{ type: 'Filled' as const, data: {} }] : []
      return [{ type: 'Taken', data }, ...filled]
    },
    apply: state => state,
  })
  same<TypeOf<typeof calendar>, 'Freed' | 'Taken' | 'Filled'>()
}
// A list in a variable that is spread in one branch and returned in another.
{
  const calendar = defineAggregate({
    ...base,
    handle(_state, { type, data }) {
      const opened = [{ type: 'Opened', data: {} }] as const
      return type === 'Free' ? opened : [...opened, { type: 'Taken', data }]
    },
    apply: state => state,
  })
  same<TypeOf<typeof calendar>, 'Opened' | 'Taken'>()
}
// Constant tuples.
{
  const calendar = defineAggregate({
    ...base,
    handle: (_state, { type, data }) =>
      type === 'Free' ? ([{ type: 'Freed', data }] as const) : ([{ type: 'Taken', data }] as const),
    apply: state => state,
  })
  same<TypeOf<typeof calendar>, 'Freed' | 'Taken'>()
}
// A choice within a list.
{
  const calendar = defineAggregate({
    ...base,
    handle: (_state, { type, data }) => [type === 'Free' ? { type: 'Freed', data } : { type: 'Taken', data }],
    apply: state => state,
  })
  same<TypeOf<typeof calendar>, 'Freed' | 'Taken'>()
}

type Taken = { type: 'Taken'; data: { day: string } }
type Freed = { type: 'Freed'; data: { count: number } }
declare const take: (day: string) => Taken[] | Rejection<'taken'>
declare const free: (count: number) => readonly Freed[] | Rejection<'free'>
declare const refuse: (count: number) => Rejection<'closed' | 'full'> | undefined

// A function for each command.
{
  const calendar = defineAggregate({
    ...base,
    handle: (_state, { type, data }) => (type === 'Free' ? free(data.count) : take(data.day)),
    apply: state => state,
  })
  same<EventOf<typeof calendar>, Freed | Taken>()
  same<CodeOf<typeof calendar>, 'taken' | 'free'>()
}
// A guard that may reject.
{
  const calendar = defineAggregate({
    ...base,
    handle: (state, { data }) => refuse(state.count) ?? { type: 'Changed', data },
    apply: state => state,
  })
  same<TypeOf<typeof calendar>, 'Changed'>()
  same<CodeOf<typeof calendar>, 'closed' | 'full'>()
}
// A list that is filled step by step.
{
  const calendar = defineAggregate({
    ...base,
    handle(_state, { type, data }) {
      if (type === 'Free') return [{ type: 'Freed', data }]
      const events: Taken[] = []
      for (const day of data.days) events.push({ type: 'Taken', data: { day } })
      return events
    },
    apply: state => state,
  })
  same<TypeOf<typeof calendar>, 'Freed' | 'Taken'>()
}
// A declared result.
{
  const calendar = defineAggregate({
    ...base,
    handle: (_state, { type, data }): Decision<Taken | Freed, 'taken' | 'free'> =>
      type === 'Free' ? free(data.count) : take(data.day),
    apply: state => state,
  })
  same<EventOf<typeof calendar>, Freed | Taken>()
  same<CodeOf<typeof calendar>, 'taken' | 'free'>()
}
// A code that is chosen, and a rejection that is written as an object.
{
  const calendar = defineAggregate({
    ...base,
    handle(state, { data }) {
      if (state.count < 0) return { rejected: true, code: 'broken', message: '' }
      if (state.count > 8) return reject(state.count > 9 ? 'full' : 'nearly_full', '')
      return { type: 'Changed', data }
    },
    apply: state => state,
  })
  same<TypeOf<typeof calendar>, 'Changed'>()
  same<CodeOf<typeof calendar>, 'broken' | 'full' | 'nearly_full'>()
}
// Only rejections.
{
  const calendar = defineAggregate({
    ...base,
    handle: (_state, { type }) => (type === 'Free' ? reject('free', '') : reject('taken', '')),
    apply: state => state,
  })
  same<EventOf<typeof calendar>, never>()
  same<CodeOf<typeof calendar>, 'free' | 'taken'>()
}
// Lists in two branches, with names in `events`, `upcast` and `ends`.
{
  const calendar = defineAggregate({
    ...base,
    events: ['Freed', 'Taken'],
    upcast: { Freed: [data => data], Taken: [data => data] },
    ends: { events: ['Freed'], keepFor: '1d' },
    handle: (_state, { type, data }) =>
      type === 'Free' ? [{ type: 'Freed', data }] : [{ type: 'Taken', data }],
    apply: state => state,
  })
  same<EnvelopesOf<typeof calendar>['type'], 'Freed' | 'Taken' | 'glyn.Removed'>()
}
// A declared `apply` must know the events of both lists.
{
  const handle = (count: number) => (count > 0 ? free(count) : take(''))
  const apply = (count: number, _event: Taken) => count
  // @ts-expect-error: `apply` does not know Freed
  defineAggregate({ type: 'calendar', emptyState: 0, handle, apply })
}
// A date in a second list arrives as a string.
defineAggregate({
  ...base,
  handle: (_state, { type }) =>
    type === 'Free' ? [{ type: 'Freed', data: 0 }] : [{ type: 'Taken', data: new Date() }],
  apply: (state, { data }) => same<typeof data, number | string>() ?? state,
})

// A type that is chosen with `?:`.
const booking = defineAggregate({
  ...base,
  handle: (_state, { type, data }) =>
    type === 'Free'
      ? { type: 'Freed', data }
      : { type: data.isPaid ? 'Taken' : 'Held', data: { day: data.day } },
  apply: state => state,
})
same<TypeOf<typeof booking>, 'Freed' | 'Taken' | 'Held'>()
same<DataOf<typeof booking, 'Held'>['day'], string>()
// A chosen type in the filters of readers.
{
  const filter = { aggregates: [booking], eventTypes: ['Held'] } as const
  defineQuery({
    name: 'held',
    filter,
    handle: (_id, [event]) => same<NonNullable<typeof event>['type'], 'Held'>(),
  })
  defineHandler({ name: 'held', filter, handle: ({ data }) => same<typeof data.day, string>() })
  defineProcess({ name: 'held', filter, correlate: ({ data }) => data.day, emptyState: {}, react: () => [] })
}
// A chosen type in a subscription.
export async function follow(node: GlynNode): Promise<void> {
  const filter = { aggregates: [booking], eventTypes: ['Held'] } as const
  for await (const { type } of node.subscribe({ from: 'start', filter })) same<typeof type, 'Held'>()
}
// A chosen type in a list, which `apply` rules out one by one.
defineAggregate({
  ...base,
  handle: (_state, { type, data }) =>
    type === 'Free' ? { type: 'Freed', data } : [{ type: data.isPaid ? 'Taken' : 'Held', data }],
  apply(state, event) {
    if (event.type === 'Taken') return state
    if (event.type === 'Held') return state
    return { count: event.data.count }
  },
})
// A type from a table.
{
  const typeOf = { Take: 'Taken', Free: 'Freed' } as const
  const calendar = defineAggregate({
    ...base,
    handle: (_state, { type }, { time }) => ({ type: typeOf[type], data: { time } }),
    apply: state => state,
  })
  same<DataOf<typeof calendar, 'Freed'>, { time: string }>()
}
// A declared event with several types.
const declared = defineAggregate<number, Command<'Take'>, { type: 'Taken' | 'Held'; data: string }>({
  type: 'calendar',
  emptyState: 0,
  handle: () => [],
  apply: state => state,
})
defineHandler({
  name: 'held',
  filter: { aggregates: [declared], eventTypes: ['Held'] },
  handle: ({ type, data }) => same<[typeof type, typeof data], ['Held', string]>(),
})
export async function followDeclared(node: GlynNode): Promise<void> {
  const filter = { aggregates: [declared], eventTypes: ['Held'] } as const
  for await (const { type } of node.subscribe({ from: 'start', filter })) same<typeof type, 'Held'>()
}
// An event in a variable, whose type the compiler widens to `string`, still reaches a reader.
{
  const calendar = defineAggregate({
    ...base,
    handle(_state, _command, { time }) {
      const event = { type: 'Taken', data: { time } }
      return event
    },
    apply: state => state,
  })
  defineHandler({
    name: 'taken',
    filter: { aggregates: [calendar], eventTypes: ['Taken'] },
    handle: ({ data }) => same<typeof data, { time: string }>(),
  })
}
// A function that builds definitions keeps the event type that it is given.
{
  const register = <Type extends string, Value>(type: Type, value: Value) =>
    defineAggregate({
      type: 'register',
      emptyState: { value },
      handle: (_state, { data }: Command<'Set', { value: Value }>) => [{ type, data }],
      apply: state => state,
    })
  const names = register('Named', 'ann' as string)
  same<TypeOf<typeof names>, 'Named'>()
  same<DataOf<typeof names, 'Named'>, { value: string }>()
}
// A function that builds definitions may pass on events of any type.
{
  const counter = <Event extends DomainEvent>(event: Event, count: (event: ReceivedEvent<Event>) => number) =>
    defineAggregate({
      ...base,
      handle: (_state, _command) => event,
      apply: (_state, event) => ({ count: count(event) }),
    })
  const freed = counter<Freed>({ type: 'Freed', data: { count: 1 } }, ({ data }) => data.count)
  same<EventOf<typeof freed>, Freed>()
}
