// A row for each customer who has not been erased.
import { defineQuery, type EventEnvelope } from 'glyn-node'
import type { CustomerEvent } from '../aggregates/customer.ts'

export default defineQuery({
  name: 'customers',
  filter: { aggregateTypes: ['customer'] },
  init(db) {
    db.exec(`
      create table if not exists customers (id text primary key, email text, city text);
      create index if not exists by_email on customers (email);
    `)
  },
  handle(id, events: readonly EventEnvelope<CustomerEvent>[], { db }) {
    for (const { type, data } of events) {
      if (type.startsWith('glyn.')) db.prepare('delete from customers where id = ?').run(id)
      else
        db.prepare(
          'insert into customers values (?, ?, ?) on conflict do update set city = excluded.city',
        ).run(id, data.email ?? null, data.city)
    }
  },
  answer: {
    get: (db, { id }: { id: string }) => db.prepare('select * from customers where id = ?').get(id) ?? {},
  },
})
