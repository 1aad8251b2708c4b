// The orders of each customer and of each show: glyn-node query tickets ofCustomer customer=ann
import { defineAnswer, defineQuery } from 'glyn-node'
import { z } from 'glyn-node/zod'
import order, { type OrderStatus, statusAfter } from '../aggregates/order.ts'

export interface Ticket {
  /** The id of the order. */
  readonly id: string
  readonly show: string
  readonly seats: readonly string[]
  readonly cents: number
  readonly status: OrderStatus
  readonly until: string
  /** Why the latest payment failed. */
  readonly problem: string | null
}

export default defineQuery({
  name: 'tickets',
  filter: { aggregates: [order] },
  init(db) {
    db.exec(`
      create table if not exists orders (
        id text primary key, customer text not null, show text not null, seats text not null,
        cents integer not null, status text not null, until text not null, problem text
      ) strict;
      create index if not exists orders_by_customer on orders (customer, until);
      create index if not exists orders_by_show on orders (show, status, id)`)
  },
  handle(id, events, { db }) {
    const insert = db.prepare("insert into orders values (?, ?, ?, ?, ?, 'held', ?, null)")
    const update = db.prepare('update orders set status = ?, problem = ? where id = ?')
    for (const { type, data } of events) {
      if (type === 'SeatsHeld')
        insert.run(id, data.customer, data.show, JSON.stringify(data.seats), data.cents, data.until)
      else update.run(statusAfter[type], type === 'PaymentFailed' ? data.reason : null, id)
    }
  },
  answer: {
    ofCustomer: defineAnswer({
      parameters: z.strictObject({ customer: z.string() }),
      answer(db, { customer }): Ticket[] {
        const rows = db
          .prepare(
            'select id, show, seats, cents, status, until, problem from orders where customer = ? order by until desc, id',
          )
          .all(customer) as (Omit<Ticket, 'seats'> & { readonly seats: string })[]
        return rows.map(row => ({ ...row, seats: JSON.parse(row.seats) }))
      },
    }),
    // The pages are keyed by id, because an offset would skip orders as the refunds change their status.
    paidOrders: defineAnswer({
      parameters: z.strictObject({ show: z.string(), after: z.string(), limit: z.int().min(1).max(1000) }),
      answer: (db, { show, after, limit }) =>
        db
          .prepare("select id from orders where show = ? and status = 'paid' and id > ? order by id limit ?")
          .pluck()
          .all(show, after, limit) as string[],
    }),
  },
})
