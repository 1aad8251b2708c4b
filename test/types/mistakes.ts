// Everyday mistakes do not compile, and the correct programs next to them do. `types.system.ts` compiles this file.
import {
  type AnyAggregate,
  type AnyProcess,
  type Command,
  type CommandContext,
  type CommandOf,
  defineAggregate,
  defineProcess,
  defineQuery,
  type EventOf,
  type GlynNode,
  type RejectionOf,
  reject,
  send,
} from 'glyn-node'
import { given } from 'glyn-node/testing'
import { z } from 'zod'
import { same } from './same.ts'

const order = defineAggregate({
  type: 'order',
  emptyState: 0,
  commands: {
    Open: z.object({ cents: z.int() }),
    Close: z.object({}),
    Remind: z.object({ note: z.string().optional() }),
  },
  handle: (state, { data }) => (state > 0 ? reject('closed', '') : { type: 'Changed', data }),
  apply: state => state,
})
const stock = defineAggregate({
  type: 'stock',
  emptyState: 0,
  handle: (_state, _command: Command<'Reserve' | 'Release', { count: number }>) => reject('sold_out', ''),
  apply: state => state,
})

// The names in `events`.
defineAggregate({
  type: 'task',
  emptyState: {},
  // @ts-expect-error: the event is called Done
  events: ['Dnoe'],
  handle: () => ({ type: 'Done', data: {} }),
  apply: state => state,
})
const task = defineAggregate({
  type: 'task',
  emptyState: {},
  events: ['Done', 'NoLongerWritten'],
  handle: () => ({ type: 'Done', data: {} }),
  apply: state => state,
})
same<EventOf<typeof task>['type'], 'Done'>()

// The `handle` of a query may return anything but a promise.
// @ts-expect-error: it is async
defineQuery({ name: 'orders', filter: { aggregates: [order] }, async handle() {} })
// @ts-expect-error: it is async
defineQuery({ name: 'orders', async handle(_id, _events) {}, answer: { one: () => 1 } })
defineQuery({ name: 'orders', handle: (id, _events, { db }) => db.prepare('').run(id) })
defineQuery({ name: 'orders', handle: (id, _events, { db }) => db.prepare('').get(id) })
defineQuery({ name: 'orders', handle: (id, _events, { db }) => id !== '' && db.exec('') })

// `data` is optional where `{}` is valid.
send(order, 'o-1', { type: 'Close' })
send(order, 'o-1', { type: 'Remind' })
// @ts-expect-error: the cents are missing
send(order, 'o-1', { type: 'Open' })
// @ts-expect-error: the note is a string
send(order, 'o-1', { type: 'Remind', data: { note: 1 } })
send(stock, 's-1', { type: 'Release', data: { count: 1 } })
export const forward = (command: CommandOf<typeof order>) => send(order, 'o-1', command)
export const close = (node: GlynNode) => node.execute(order, 'o-1', { type: 'Close' })
given(order).when({ type: 'Close' }).thenRejected('closed').when({ type: 'Remind' })
// @ts-expect-error: the cents are missing
given(order).when({ type: 'Open' })
// @ts-expect-error: there is no such command
given(order).when({ type: 'Clsoe' })
export const run = <Of extends AnyAggregate>(of: Of, command: CommandOf<Of>) => given(of).when(command)
export function closeInGroup({ group }: CommandContext): void {
  group.execute(order, 'o-1', { type: 'Close' })
  // @ts-expect-error: the cents are missing
  group.execute(order, 'o-1', { type: 'Open' })
}

export const process: AnyProcess = defineProcess({
  name: 'fulfilment',
  filter: { aggregates: [order] },
  correlate: event => event.aggregate.id,
  emptyState: {},
  react: () => [],
  rejected(_state, { command, code }: RejectionOf<typeof order | typeof stock>) {
    if (command.type === 'Open') same<typeof command.data, { cents: number }>()
    if (command.type === 'Reserve') same<typeof command.data.count, number>()
    if (code === 'closed' || code === 'sold_out' || code === 'INVALID_COMMAND') return
    // @ts-expect-error: there is no such command
    if (command.type === 'Opne') return
    // @ts-expect-error: there is no such code
    if (code === 'nonsense') return
  },
})
