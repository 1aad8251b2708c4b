// An application with every kind of reader, and the record of what they have received.
import {
  after,
  defineActivity,
  defineAggregate,
  defineHandler,
  defineProcess,
  reject,
  send,
} from '../../../src/index.ts'

export const plain = (type: string, more = {}) =>
  defineAggregate({
    type,
    emptyState: {},
    handle: (_, command) => command,
    apply: (state, event) => ({ ...state, [event.type]: (state[event.type] ?? 0) + 1 }),
    ...more,
  })

export const account = (grouped?) =>
  defineAggregate({
    type: 'account',
    grouped,
    emptyState: { balance: 0 },
    handle({ balance }, { type, data }, context) {
      if (type === 'Deposit') return { type: 'Deposited', data }
      if (balance < data.amount) return reject('too_little', 'too little')
      if (type === 'Transfer') context.group.execute('account', data.to, { type: 'Deposit', data })
      return { type: 'Withdrawn', data }
    },
    apply: ({ balance }, { type, data }) => ({
      balance: balance + (type === 'Deposited' ? 1 : -1) * data.amount,
    }),
  })

export const payment = defineProcess({
  name: 'payment',
  filter: { aggregateTypes: ['order', 'account'], eventTypes: ['Placed', 'Withdrawn'] },
  emptyState: {},
  correlate: ({ type, aggregate, data }) => (type === 'Withdrawn' ? (data.order ?? null) : aggregate.id),
  react(_, { type, aggregate: { id }, data }) {
    if (type === 'Withdrawn') return [send('order', data.order, { type: 'Paid', data: {} })]
    return [
      send('account', data.account, { type: 'Withdraw', data: { amount: 10, order: id } }),
      after('100s', send('order', id, { type: 'Reminded', data: {} }), { name: 'reminder' }),
    ]
  },
  rejected: (_, { command }) => [send('order', command.data.order, { type: 'Failed', data: {} })],
})

/** Returns a handler that fails for the ids in `failing`, with its successful calls and all idempotency keys. */
export function recorder(name: string, options = {}, define = defineHandler) {
  const [calls, keys, failing] = [[] as string[], new Set<string>(), new Set<string>()]
  const { result = () => undefined, ...rest } = options
  const definition = define({
    name,
    filter: { aggregateTypes: ['order'], eventTypes: ['Placed', 'Paid'] },
    handle(event, { idempotencyUuid }) {
      keys.add(idempotencyUuid)
      if (failing.has(event.aggregate.id)) throw new Error('the service is down')
      calls.push(event.id)
      return result(event)
    },
    ...rest,
  })
  return { definition, calls, keys, failing }
}

export function createShop() {
  const result = ({ type, aggregate }) =>
    type === 'Paid' ? send('order', aggregate.id, { type: 'Shipped', data: {} }) : undefined
  const handlers = {
    stuck: recorder('stuck'),
    parks: recorder('parks', { onError: 'park', attempts: 1 }),
    ships: recorder('ships', { concurrency: 8, result }, defineActivity),
  }
  const codeWith = (grouped, partitions: number) => ({
    partitions,
    aggregates: [account(grouped), plain('order', { grouped })],
    processes: [payment],
    handlers: Object.values(handlers).map(({ definition }) => definition),
  })
  return { handlers, codeWith }
}

export const run = (node, type: string, id: string, command: string, data = {}, options = {}) =>
  node.execute(type, id, { type: command, data }, options)

export const stateOf = async (node, type: string, id: string) => (await node.loadAggregate(type, id)).state

export const idsOf = (count: number, from = 0): string[] =>
  Array.from({ length: count }, (_, at) => `t${(from + at) % 4}/o${from + at}`)

/** Returns the events in the order of a rebuilt query, without their positions. */
export async function historyOf(node, filter = {}) {
  const events = await Array.fromAsync(node.subscribe({ from: 'start', until: 'now', filter }))
  return events.map(({ id, type, data, metadata, commandId, time }) => ({
    id,
    type,
    data,
    metadata,
    commandId,
    time,
  }))
}

/** Acknowledges some batches, and returns their events. It refuses the events of the aggregate `refused`. */
export async function consume(
  node,
  name: string,
  { batches = 1000, max = 100, refused = '' } = {},
): Promise<string[]> {
  const done: string[] = []
  for (let count = 0; count < batches; count += 1) {
    const { lease, events = [] } = (await node.consumers.pull(name, { max, timeoutMs: 2000 })) ?? {}
    if (events.length === 0) break
    const bad = events.findIndex(({ aggregate }) => aggregate.id === refused)
    if (bad === -1) await node.consumers.ack(name, lease)
    else await node.consumers.nack(name, lease, { event: events[bad].id, error: 'no' })
    done.push(...events.slice(0, bad === -1 ? undefined : bad).map(({ id }) => id))
  }
  return done
}

/** Sorts event ids by aggregate, and keeps the order within each. */
export const byAggregate = (ids: readonly string[]): string[] =>
  ids.toSorted((one, other) => one.replace(/\d+$/, '').localeCompare(other.replace(/\d+$/, '')))
