// Was called `amounts` before, and keeps its read model.
import { defineQuery } from 'glyn-node'
import bankAccount from '../../config/aggregates/bank-account.ts'

export default defineQuery({
  name: 'sums',
  formerly: 'amounts',
  filter: { aggregates: [bankAccount] },
  init: db => void db.exec('create table if not exists sums (id text primary key, amount real) strict'),
  handle(id, events, { db }) {
    const set = db.prepare('insert or replace into sums values (?, ?)')
    for (const event of events) if ('balance' in event.data) set.run(id, event.data.balance)
  },
  answer: { all: db => db.prepare('select * from sums').all() },
})
