// Puts aside what its table refuses.
import { defineQuery } from 'glyn-node'
import bankAccount from '../../config/aggregates/bank-account.ts'

export default defineQuery({
  name: 'rates',
  filter: { aggregates: [bankAccount] },
  onError: 'park',
  attempts: 3,
  init(db) {
    db.exec(
      'create table if not exists deposits (id text, amount real not null check (amount < 1000)) strict',
    )
  },
  handle(id, events, { db }) {
    for (const event of events) {
      if (event.type === 'CustomerDepositedCash')
        db.prepare('insert into deposits values (?, ?)').run(id, event.data.amount)
    }
  },
  answer: { count: db => db.prepare('select count(*) as deposits from deposits').get() },
})
