// The types of event data and process state are those of the values that arrive. `types.system.ts` compiles this file.
import {
  type Aggregate,
  type AnyAggregate,
  type Command,
  defineAggregate,
  defineHandler,
  defineProcess,
  defineQuery,
  type EnvelopeOf,
  type EnvelopesOf,
  type EventOf,
  type GlynNode,
  type JsonForm,
  type LoadedStateOf,
  reject,
} from 'glyn-node'
import { eventsOf, given } from 'glyn-node/testing'
import { z } from 'zod'
import { same } from './same.ts'

declare class Decimal {
  plus(other: Decimal): Decimal
  toJSON(): string
}
declare class Point {
  x: number
  distance(): number
}

declare const purse: Aggregate<
  { usedAt: Date | null; sums: Decimal[]; byName: Map<string, number> },
  Command,
  never
>
same<LoadedStateOf<typeof purse>, { usedAt: string | null; sums: string[]; byName: Record<string, never> }>()

same<JsonForm<Date | null>, string | null>()
same<JsonForm<{ price: Decimal; days?: readonly Date[] }>, { price: string; days?: readonly string[] }>()
same<JsonForm<{ span: [Date, number]; at: Point }>, { span: [string, number]; at: { x: number } }>()
same<JsonForm<Record<string, Date>>, Record<string, string>>()

// A type that describes the stored value stays as it is.
type Json = string | number | boolean | null | Json[] | { [name: string]: Json }
interface Tree {
  readonly children: readonly Tree[]
  readonly id: string & { readonly brand: 'id' }
  readonly note?: unknown
  readonly either: Date | string
  readonly nothing: Record<string, never>
  readonly extra: Json
  readonly pair: readonly [number, string?]
  readonly other: object
}
same<JsonForm<Tree>, Tree>()
same<JsonForm<Json>, Json>()
same<JsonForm<unknown>, unknown>()
interface Thread {
  readonly at: Date
  readonly replies: Thread[]
}
same<JsonForm<Thread>['replies'][number]['at'], string>()

const stay = z.object({ from: z.coerce.date(), until: z.coerce.date() })
// The rule would compare a Date with a string, which is always false.
defineAggregate({
  type: 'room',
  emptyState: { takenUntil: null as Date | null },
  commands: { Book: stay },
  handle: ({ takenUntil }, { data }) =>
    takenUntil !== null && data.from < takenUntil ? reject('taken', '') : { type: 'Booked', data },
  // @ts-expect-error: `until` is a string
  apply: (_state, { data }) => ({ takenUntil: data.until }),
})
const room = defineAggregate({
  type: 'room',
  emptyState: { takenUntil: '' },
  commands: { Book: stay },
  handle: ({ takenUntil }, { data }) =>
    data.from < new Date(takenUntil) ? reject('taken', '') : { type: 'Booked', data },
  apply: (_state, { data }) => ({ takenUntil: same<typeof data.until, string>() ?? data.until }),
  subject: ({ data }) => same<typeof data.until, string>(),
})
same<EventOf<typeof room>['data']['until'], Date>()
same<EnvelopesOf<typeof room>['type'], 'Booked' | 'glyn.Forgotten'>()
export const any: AnyAggregate = room

// Tests may write events in either form.
const dates = { from: new Date(), until: new Date() }
const strings = { from: '2027-03-01T00:00:00.000Z', until: '2027-03-10T00:00:00.000Z' }
given(room, [{ type: 'Booked', data: dates }])
  .when({ type: 'Book', data: dates })
  .then({ type: 'Booked', data: dates })
given(room, [{ type: 'Booked', data: strings }])
  .when({ type: 'Book', data: strings })
  .then({ type: 'Booked', data: strings })
eventsOf(room, 'r-1', [
  { type: 'Booked', data: dates },
  { type: 'Booked', data: strings },
])

// Declared event types are converted, too.
type Paid = { type: 'Paid'; data: { amount: Decimal } }
declare const paid: Paid
defineAggregate<string, Command<'Pay'>, Paid>({
  type: 'invoice',
  emptyState: '0',
  handle: () => paid,
  apply: (_state, { data }) => same<typeof data.amount, string>() ?? data.amount,
})
defineAggregate({
  type: 'invoice',
  emptyState: 0,
  handle: () => paid,
  // @ts-expect-error: the amount is no longer a Decimal
  apply: (state: number, _event: Paid) => state,
})
export const annotated: Aggregate<string, Command<'Pay'>, Paid> = {
  type: 'invoice',
  emptyState: '0',
  handle: () => paid,
  apply: (_state, { data }) => data.amount,
}

// Without a schema, nothing turns the string in a command into a Date.
// @ts-expect-error: `from` is a string
defineAggregate({
  type: 'room',
  emptyState: 0,
  handle: (_state: number, _command: Command<'Book', { from: Date }>) => [],
  apply: (state: number) => state,
})
defineAggregate<number, Command<'Book', z.output<typeof stay>>>({
  type: 'room',
  emptyState: 0,
  commands: { Book: stay },
  handle: () => [],
  apply: state => state,
})

defineQuery({
  name: 'stays',
  filter: { aggregates: [room], eventTypes: ['Booked'] },
  handle(_id, events) {
    for (const { data } of events) same<typeof data.from, string>()
  },
})
defineHandler<Paid>({ name: 'receipts', handle: ({ data }) => same<typeof data.amount, string>() })
defineHandler({
  name: 'receipts',
  handle: ({ data }: EnvelopeOf<Paid>) => same<typeof data.amount, string>(),
})

export async function calls(node: GlynNode): Promise<void> {
  const outcome = await node.execute(room, 'r-1', { type: 'Book', data: dates })
  if (outcome.type === 'accepted') for (const { data } of outcome.events) same<typeof data.from, string>()
  for (const event of await node.loadEvents(room, 'r-1'))
    if (event.type === 'Booked') same<typeof event.data.from, string>()
}

const process = { name: 'stays', correlate: () => null, react: () => [] }
// @ts-expect-error: the stored state has a string
defineProcess({ ...process, emptyState: { until: null as Date | null } })
// @ts-expect-error: the stored state has a string
defineProcess({ ...process, filter: { aggregates: [room] }, emptyState: { until: new Date() } })
// @ts-expect-error: the stored state has a string
defineProcess<{ total: Decimal | null }>({ ...process, emptyState: { total: null } })
defineProcess({ ...process, emptyState: { until: null as Date | string | null } })

// Functions that build definitions for any type of data keep their type parameters.
export const register = <Value>(type: string, empty: Value) =>
  defineAggregate({
    type,
    emptyState: { value: empty },
    handle: (_state, { data }: Command<'Set', { value: Value }>) => ({ type: 'Changed', data }),
    apply: (_state, { data }) => ({ value: data.value }),
  })
export const declaredRegister = <Value>(type: string, empty: Value) =>
  defineAggregate<{ value: Value }, Command<'Set', Value>, { type: 'Changed'; data: Value }>({
    type,
    emptyState: { value: empty },
    handle: (_state, { data }) => ({ type: 'Changed', data }),
    apply: (_state, { data }) => ({ value: data }),
  })
export const keeper = <State>(emptyState: State) => defineProcess({ ...process, emptyState })
export const collector = <Value>(values: Value[]) =>
  defineHandler<{ type: 'Changed'; data: Value }>({
    name: 'all',
    handle: ({ data }) => void values.push(data),
  })
