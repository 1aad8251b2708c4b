// The code that the part `slow-questions` runs on a node and in its limit. A node gets a copy, so it imports only types.
import type { Database } from 'better-sqlite3'

export const ordersPerCustomer = 50

export const amountOf = (n: number): number => 1 + (n % 97)

/** `init` creates the rows, because only reading them is measured. */
export const ordersQuery = (orders: number) => ({
  init(db: Database): void {
    db.exec(`create table if not exists orders (n integer primary key, id text unique, customer integer, amount integer, title text);
      create index if not exists by_customer on orders (customer)`)
    if (db.prepare('select 1 from orders').get() !== undefined) return
    const insert = db.prepare('insert into orders values (?, ?, ?, ?, ?)')
    db.transaction(() => {
      for (let n = 0; n < orders; n += 1)
        insert.run(n, `o-${n}`, n % (orders / ordersPerCustomer), amountOf(n), `Order number ${n}`)
    })()
  },
  handle(): void {},
  answer: {
    get: (db: Database, { id }: { readonly id: string }) =>
      db.prepare('select * from orders where id = ?').get(id),
    report: (db: Database) =>
      db
        .prepare('select count(*) from orders a join orders b using (customer) where a.amount + b.amount > 0')
        .pluck()
        .get(),
  },
})
