// The application whose shared stores `record-shared.ts` records. It uses only what release 0.1.0 had.
import type * as library from '../../src/index.ts'
import type { ProjectionDatabase } from './readers-application.ts'

export interface RecordedStore {
  /** The events of every order, as the release returned them. */
  readonly events: Readonly<Record<string, readonly library.EventEnvelope[]>>
  /** The idempotency key of the handler's call that had not finished when the node stopped. */
  readonly unfinishedCall: string
  /** What the projection had stored in its own database. Null before 0.5.0, which introduced projections. */
  readonly projection: ProjectionDatabase | null
}

export const orders = ['paid', 'unpaid', 'late', 'unmailed'] as const

/**
 * Returns the options of a node. `glyn` is the library of the release that runs it. The workflow confirms an order, ships
 * its item once it is paid, and lets it expire after an hour otherwise. The handler awaits `mail` for each placed order.
 */
export function orderOptions(
  glyn: typeof library,
  mail: (order: string, idempotencyKey: string) => Promise<void> | void,
) {
  const order = glyn.defineAggregate({
    type: 'order',
    emptyState: { seen: [] },
    handle: (_, { type, data }) => [
      { type, data },
      ...(type === 'Place' ? [{ type: 'Price', data: {} }] : []),
    ],
    apply: ({ seen }, { type }) => ({ seen: [...seen, type] }),
  })
  const fulfil = glyn.defineProcess({
    name: 'fulfil',
    filter: { aggregateTypes: ['order'], eventTypes: ['Place', 'Pay'] },
    startFrom: 'beginning',
    correlate: ({ aggregate }) => aggregate.id,
    emptyState: { item: null },
    react(state, { aggregate: { id }, type, data }) {
      const send = (type: string, data = {}) => glyn.send('order', id, { type, data })
      if (type === 'Pay') return [glyn.cancel('expiry'), send('Ship', state)]
      const expiry = id === 'late' ? [] : [glyn.after('1h', send('Expire'), { name: 'expiry' })]
      return { state: data, do: [send('Confirm'), ...expiry] }
    },
  })
  const mailer = glyn.defineHandler({
    name: 'mailer',
    filter: { aggregateTypes: ['order'], eventTypes: ['Place'] },
    startFrom: 'beginning',
    handle: async ({ aggregate }, { idempotencyKey }) => await mail(aggregate.id, idempotencyKey),
  })
  return {
    topic: 'shop',
    listen: [],
    mdns: false,
    aggregates: [order],
    processes: [fulfil],
    handlers: [mailer],
  }
}

export const place = (node: library.GlynNode, id: string) =>
  node.execute(
    'order',
    id,
    { type: 'Place', data: { item: `café for ${id}` } },
    { commandId: `place-${id}`, metadata: { by: 'ann' } },
  )
