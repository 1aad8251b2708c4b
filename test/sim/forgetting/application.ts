// The theatre whose guests are forgotten. It has no erasure code: seats, a workflow, an activity and three read models.
import {
  after,
  again,
  defineActivity,
  defineAggregate,
  defineProcess,
  defineQuery,
  reject,
  send,
} from '../../../src/index.ts'
import type { Layout } from '../regrouping/cluster.ts'

/** Every personal value begins with this text, so that a search finds it in stored bytes. */
export const secretPrefix = 'top-secret-'
export const nameOf = (guest: string): string => `${secretPrefix}${guest}.`
export const standIn = 'Former guest'
/** Guests whose id begins with this text are never forgotten. */
export const regularPrefix = 'regular'

/** What one run of a node reaches outside the cluster. */
export interface Outside {
  charge(event, idempotencyKey: string): Promise<void>
  beginReview(review: string): void
  review(): Promise<void>
  isLedgerBroken(): boolean
  /** A query is handling these events. */
  handling(query: string, events: readonly { readonly id: string }[]): void
}

const kept = { guest: 'keep', seat: 'keep', name: () => standIn }

const show = (grouped: Layout['grouped']) =>
  defineAggregate({
    type: 'show',
    grouped,
    emptyState: { seats: {} },
    snapshotEvery: 4,
    handle({ seats }, { type, data }) {
      if (type === 'Book')
        return data.seat in seats ? reject('taken', 'the seat is taken') : { type: 'Booked', data }
      // The workflow has only the seat, and the aggregate adds the name.
      return { type, data: { seat: data.seat, ...seats[data.seat], ...(data.name && { name: data.name }) } }
    },
    apply: ({ seats }, { type, data: { seat, guest, name } }) =>
      type === 'Booked' ? { seats: { ...seats, [seat]: { guest, name } } } : { seats },
    subject: ({ data }) => data.guest,
    personal: {
      Booked: { ...kept, cents: 'keep', remindMs: 'keep' },
      Confirmed: kept,
      Unknown: kept,
      Reminded: kept,
    },
  })

const ledger = (outside: Outside) =>
  defineAggregate({
    type: 'ledger',
    emptyState: {},
    handle(_, { data }) {
      if (outside.isLedgerBroken()) throw new Error('the ledger is broken')
      return { type: 'Credited', data }
    },
    apply: state => state,
  })

const bookings = { aggregateTypes: ['show'], eventTypes: ['Booked'] }

function attempt(read: () => unknown): unknown {
  try {
    return read()
  } catch {
    return 'refused'
  }
}

const reminders = defineProcess({
  name: 'reminders',
  filter: bookings,
  emptyState: {},
  correlate: ({ data }) => data.seat,
  react: (_, { aggregate, data }, timer) =>
    timer === undefined
      ? {
          state: { name: attempt(() => data.name) },
          do: [after(`${data.remindMs}ms`, again(), { name: 'remind' })],
        }
      : [send('show', aggregate.id, { type: 'Reminded', data: { seat: data.seat } })],
})

const charge = (outside: Outside) =>
  defineActivity({
    name: 'charge',
    filter: bookings,
    concurrency: 2,
    timeoutMs: 8000,
    async handle(event, { idempotencyKey }) {
      await outside.charge(event, idempotencyKey)
      const { seat, name } = event.data
      return [
        send('show', event.aggregate.id, { type: 'Confirmed', data: { seat, name } }),
        send('ledger', 'main', { type: 'Credit', data: { seat } }),
      ]
    },
    onGiveUp: ({ aggregate, data: { seat } }) =>
      send('show', aggregate.id, { type: 'Unknown', data: { seat } }),
  })

/** The default order would also rebuild a query for late entries. */
const seatQuery = (outside: Outside, name: string, valueFor: (data) => unknown) =>
  defineQuery({
    name,
    filter: bookings,
    order: 'partition',
    init: db => void db.exec('create table if not exists seats (seat text, value)'),
    handle(_, events, { db }) {
      for (const { data } of events)
        db.prepare('insert into seats values (?, ?)').run(data.seat, valueFor(data))
      outside.handling(name, events)
    },
    answer: { all: db => db.prepare('select seat, value from seats order by seat').raw().all() },
  })

/** The value that each query stores for a booking. Only `names` reads the fields of guests who are forgotten. */
export const queryValues = {
  names: data => data.name,
  prices: data => data.cents,
  regulars: data => (data.guest.startsWith(regularPrefix) ? data.name : null),
}

/** Returns the options of a node that runs only the theatre. */
export const theatreWith = ({ grouped, partitions }: Layout, outside: Outside) => ({
  partitions,
  aggregates: [show(grouped), ledger(outside)],
  processes: [reminders],
  handlers: [charge(outside)],
  queries: Object.entries(queryValues).map(([name, valueFor]) => seatQuery(outside, name, valueFor)),
})
