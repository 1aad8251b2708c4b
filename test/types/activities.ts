// The compiler checks the events, reads and commands of activities. `types.system.ts` compiles this file.
import {
  type ActivityContext,
  type ActivityDefinition,
  type AnyActivity,
  type Command,
  createNode,
  defineActivity,
  defineAggregate,
  defineHandler,
  defineQuery,
  deriveUuid,
  type HandlerContext,
  type NodeHandlerContext,
  send,
  type WithUuid,
} from 'glyn-node'
import { same } from './same.ts'

type OrderCommand = Command<'Pay', { cents: number }> | Command<'RecordCharge', { chargeId: string }>
type OrderEvent = { type: 'PaymentRequested'; data: { cents: number } } | { type: 'Charged'; data: object }

const order = defineAggregate({
  type: 'order',
  emptyState: { cents: 0 },
  handle: (_state: { cents: number }, _command: OrderCommand): OrderEvent => ({ type: 'Charged', data: {} }),
  apply: (state: { cents: number }, _event: OrderEvent) => state,
})
const orders = defineQuery({
  name: 'orders',
  handle() {},
  answer: { ofShow: (_db, { show }: { show: string }) => [show] },
})
const filter = { aggregates: [order], eventTypes: ['PaymentRequested'] } as const

const charge = defineActivity({
  name: 'charge',
  filter: { aggregates: [order], eventTypes: ['PaymentRequested'] },
  concurrency: 50,
  rateLimit: '100/s',
  giveUpAfter: '20h',
  async handle({ aggregate, data }, { load, query, cursor }) {
    const { state } = await load(order, aggregate.id)
    const ids = await query(orders, 'ofShow', { show: cursor ?? '' })
    same<[typeof data.cents, typeof state.cents, typeof ids], [number, number, string[]]>()
    // @ts-expect-error: the query has no such question.
    await query(orders, 'ofShoe', { show: '' })
    // @ts-expect-error: the command needs a chargeId.
    send(order, aggregate.id, { type: 'RecordCharge', data: {} })
    const commands = ids.map(id => send(order, id, { type: 'RecordCharge', data: { chargeId: id } }))
    return ids.length === 1 ? commands[0] : { commands, cursor: ids.at(-1) }
  },
  onGiveUp: ({ aggregate, data }) => send(order, aggregate.id, { type: 'Pay', data }),
  rejected() {},
})
const any: AnyActivity = charge

// @ts-expect-error: a command must be wrapped in `send`.
defineActivity({ name: 'a', filter, handle: () => ({ type: 'RecordCharge', data: {} }) })
// @ts-expect-error: an activity cannot skip events.
defineActivity({ name: 'a', filter, onError: 'skip', handle() {} })
// @ts-expect-error: a rate limit has a unit.
defineActivity({ name: 'a', filter, rateLimit: '100', handle() {} })

const mail = defineHandler({
  name: 'mail',
  filter,
  concurrency: 5,
  async handle({ aggregate }, { load }) {
    const { state } = await load(order, aggregate.id)
    same<typeof state.cents, number>()
  },
})
// Tests that call a handler with the context of earlier releases still compile.
declare const event: Parameters<typeof mail.handle>[0]
await mail.handle(event, { idempotencyKey: 'key', attempt: 1, signal: AbortSignal.abort() })

declare const reads: Pick<NodeHandlerContext, 'load' | 'query'>
const context: HandlerContext = { idempotencyKey: 'key', attempt: 1, signal: AbortSignal.abort() }
const activityContext: ActivityContext = { ...context, ...reads, cursor: undefined }
await charge.handle(event, activityContext)
declare const earlier: Omit<ActivityDefinition, 'kind'>
defineActivity(earlier)

// A function that glyn-node calls always has the UUID.
defineActivity({
  name: 'a',
  filter,
  handle: (_, { idempotencyUuid }) => void same<typeof idempotencyUuid, string>(),
})
defineActivity({ name: 'a', handle: (_, { idempotencyUuid }) => void same<typeof idempotencyUuid, string>() })
defineHandler({
  name: 'a',
  filter,
  handle: (_, { idempotencyUuid }) => void same<typeof idempotencyUuid, string>(),
})
const declared = (_: unknown, { idempotencyUuid }: WithUuid<HandlerContext>): void =>
  void idempotencyUuid.length
defineHandler({ name: 'a', handle: declared })
// @ts-expect-error: a missing part would give different payments the same key.
deriveUuid('charge', undefined)

const node = await createNode({ topic: 'shop', handlers: [any, charge, mail, declared] })
await node.consume('a', (_, { idempotencyUuid }) => void same<typeof idempotencyUuid, string>())
