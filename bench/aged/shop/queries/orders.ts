// A row for each order, with two indexes on random keys.
import { defineQuery, type EventEnvelope } from 'glyn-node'
import type { OrderEvent } from '../aggregates/order.ts'

export default defineQuery({
  name: 'orders',
  filter: { aggregateTypes: ['order'] },
  init(db) {
    db.exec(`
      create table if not exists orders (id text primary key, customer text, status text, amount integer, changed text);
      create index if not exists by_customer on orders (customer);
      create index if not exists by_status on orders (status, changed);
    `)
  },
  handle(id, events: readonly EventEnvelope<OrderEvent>[], { db }) {
    const write = db.prepare(
      `insert into orders values (?, ?, ?, ?, ?)
       on conflict do update set status = coalesce(excluded.status, status), changed = excluded.changed`,
    )
    for (const { type, data, time } of events)
      write.run(id, data.customer ?? null, type === 'Noted' ? null : type, data.amount ?? 0, time)
  },
  answer: {
    get: (db, { id }: { id: string }) => db.prepare('select * from orders where id = ?').get(id) ?? {},
  },
})
