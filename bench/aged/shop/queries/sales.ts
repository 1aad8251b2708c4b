// Counts the orders of each product, and all confirmed orders under the id `Confirmed`.
import { defineQuery, type EventEnvelope } from 'glyn-node'
import type { OrderEvent } from '../aggregates/order.ts'

export default defineQuery({
  name: 'sales',
  filter: { aggregateTypes: ['order'], eventTypes: ['Placed', 'Confirmed'] },
  init(db) {
    db.exec(`
      create table if not exists sales (id text primary key, n integer);
      create index if not exists by_count on sales (n);
    `)
  },
  handle(_, events: readonly EventEnvelope<OrderEvent>[], { db }) {
    for (const { type, data } of events)
      db.prepare('insert into sales values (?, 1) on conflict do update set n = n + 1').run(data.sku ?? type)
  },
  answer: {
    get: (db, { id }: { id: string }) => db.prepare('select n from sales where id = ?').get(id) ?? { n: 0 },
  },
})
