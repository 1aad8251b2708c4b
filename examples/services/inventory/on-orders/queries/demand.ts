// The inventory service's view of the orders. It runs on a query node of the orders cluster, without that service's code.
import { defineQuery } from 'glyn-node'

export default defineQuery({
  name: 'demand',
  filter: { aggregateTypes: ['order'], eventTypes: ['OrderPlaced'] },
  init(db) {
    db.exec('create table if not exists demand (sku text primary key, quantity integer not null)')
  },
  handle(_orderId, events, { db }) {
    const add = db.prepare(
      'insert into demand values (@sku, @quantity) on conflict do update set quantity = quantity + excluded.quantity',
    )
    for (const { data } of events) add.run(data)
  },
  answer: {
    all: db => db.prepare('select sku, quantity from demand order by sku').all(),
  },
})
