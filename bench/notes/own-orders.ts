// The query that the part `own-rows` runs on a node and in its limit. A node gets a copy, so it imports only types.
import type { Database } from 'better-sqlite3'

export const ordersPerCustomer = 50

/** Order n belongs to customer n % `customers`. */
export const orderOf = (n: number) => ({
  id: `order-${n}`,
  amount: 100 + ((n * 37) % 9000),
  city: `City ${n % 211}`,
  title: `Order of article ${(n * 7919) % 4999}`,
})

export const customerOf = (db: Database, id: string): unknown =>
  db.prepare('select customer from own_orders where id = ?').pluck().get(id)

/** `init` creates the rows, because only their changes are measured. */
export const ownOrders = (customers: number) => ({
  filter: { aggregateTypes: ['order'] },
  init(db: Database): void {
    db.exec(`create table if not exists own_orders
        (n integer primary key, id text unique, customer integer, amount integer, city text, title text, notes integer);
      create index if not exists by_customer on own_orders (customer)`)
    const insert = db.prepare(
      'insert or ignore into own_orders values (?, @id, ?, @amount, @city, @title, 0)',
    )
    db.transaction(() => {
      for (let n = 0; n < customers * ordersPerCustomer; n += 1) insert.run(n, n % customers, orderOf(n))
    })()
  },
  handle(id: string, events: readonly unknown[], { db }: { readonly db: Database }): void {
    db.prepare('update own_orders set notes = notes + ? where id = ?').run(events.length, id)
  },
  answer: {
    mine: (db: Database, { customer }: { readonly customer: string }) =>
      db
        .prepare('select notes, id, amount, city, title from own_orders where customer = ? order by n')
        .all(customer),
  },
})
