// The application whose unfinished work `record-busy.ts` records in a backup.
import type * as library from '../../src/index.ts'

export const orderIds = Array.from({ length: 12 }, (_, at) => `t${at % 3}/o${at}`)
export const consumerName = 'billing'

/** Returns the options of a node. `glyn` is the library of the release that runs it. Each handler awaits `call`. */
export function busyOptions(
  glyn: typeof library,
  call: (handler: string, event: library.EventEnvelope, idempotencyKey: string) => void,
  grouping: { readonly grouped?: true | string } = {},
) {
  const record = (id: string, type: string) => glyn.send('order', id, { type, data: {} })
  const order = glyn.defineAggregate({
    type: 'order',
    ...grouping,
    emptyState: {},
    handle: (_, { type, data }) => (type === 'Refuse' ? glyn.reject('refused', 'no') : { type, data }),
    apply: (state, { type }) => ({ ...state, [type]: (state[type] ?? 0) + 1 }),
  })
  const filter = { aggregateTypes: ['order'], eventTypes: ['Placed'] }
  const reminders = glyn.defineProcess({
    name: 'reminders',
    filter,
    emptyState: {},
    correlate: ({ aggregate }) => aggregate.id,
    react: (state, { aggregate: { id } }) => ({
      state,
      do: [record(id, 'Confirmed'), glyn.after('1h', record(id, 'Reminded'), { name: 'reminder' })],
    }),
  })
  const calling = (name: string, result = (_id: string): unknown => undefined) => ({
    name,
    filter,
    startFrom: 'beginning',
    handle(event, { idempotencyKey }) {
      call(name, event, idempotencyKey)
      return result(event.aggregate.id)
    },
  })
  const handlers = [
    glyn.defineHandler(calling('stuck')),
    glyn.defineHandler({ ...calling('parks'), onError: 'park', attempts: 1 }),
    // Activities came with 0.5.0.
    ...(glyn.defineActivity ? [glyn.defineActivity(calling('ships', id => record(id, 'Shipped')))] : []),
  ]
  return { topic: 'shop', aggregates: [order], processes: [reminders], handlers }
}
