// The events of all accounts in one order: each line has the total of the whole bank.
import { defineQuery } from 'glyn-node'
import bankAccount from '../../config/aggregates/bank-account.ts'

export default defineQuery({
  name: 'ledger',
  filter: { aggregates: [bankAccount] },
  order: 'cluster',
  init(db) {
    db.exec(
      'create table if not exists ledger (line integer primary key, id text, amount real, total real) strict',
    )
  },
  handle(id, events, { db }) {
    const add = db.prepare(`
      insert into ledger (id, amount, total)
      values (:id, :amount, :amount + coalesce((select total from ledger order by line desc limit 1), 0))`)
    for (const event of events) {
      if (event.type === 'CustomerDepositedCash') add.run({ id, amount: event.data.amount })
      if (event.type === 'CustomerWithdrewCash') add.run({ id, amount: -event.data.amount })
    }
  },
  answer: { last: db => db.prepare('select * from ledger order by line desc limit 3').all() },
})
