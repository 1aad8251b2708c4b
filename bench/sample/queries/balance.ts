// The benchmarks' copy of the sample's read model.
import { defineQuery } from 'glyn-node'
import bankAccount from '../aggregates/bank-account.ts'

export interface Balance {
  readonly id: string
  readonly amount: number
  readonly status: 'open' | 'closed'
}

// The types of questions and answers are inferred, as in `node.query(balance, 'top', { limit: 3 })`.
export default defineQuery({
  name: 'balance',
  version: 1,
  // The read model is rebuilt when this file or the imported one changes.
  filter: { aggregates: [bankAccount] },

  init(db) {
    db.exec(`
      create table if not exists balance (id text primary key, amount real not null, status text not null) strict;
      create index if not exists balance_by_amount on balance (amount desc);
    `)
  },

  // This runs in the transaction that also stores the checkpoint, so each event counts exactly once.
  handle(aggregateId, events, { db }) {
    const open = db.prepare(
      `insert into balance (id, amount, status) values (?, 0, 'open')
       on conflict (id) do update set amount = 0, status = 'open'`,
    )
    const move = db.prepare('update balance set amount = amount + ? where id = ?')
    const close = db.prepare(`update balance set status = 'closed' where id = ?`)
    for (const event of events) {
      switch (event.type) {
        case 'AccountOpened':
          open.run(aggregateId)
          break
        case 'CustomerDepositedCash':
          move.run(event.data.amount, aggregateId)
          break
        case 'CustomerWithdrewCash':
          move.run(-event.data.amount, aggregateId)
          break
        case 'AccountClosed':
          close.run(aggregateId)
          break
      }
    }
  },

  // Each function answers one question, with a JSON value. `get` returns null for an unknown account.
  answer: {
    get: (db, { id }: { id: string }) =>
      db.prepare<[string], Balance>('select id, amount, status from balance where id = ?').get(String(id)) ??
      null,
    top: (db, { limit }: { limit?: number }) =>
      db
        .prepare<[number], Balance>('select id, amount, status from balance order by amount desc, id limit ?')
        .all(Number(limit ?? 10)),
    total: db =>
      db
        .prepare<[], { accounts: number; amount: number }>(
          'select count(*) as accounts, total(amount) as amount from balance',
        )
        .get(),
  },
})
