// A question whose parameters have a schema.
import { defineAnswer, defineQuery } from 'glyn-node'
import { z } from 'glyn-node/zod'
import bankAccount from '../../config/aggregates/bank-account.ts'

export default defineQuery({
  name: 'richest',
  filter: { aggregates: [bankAccount] },
  init(db) {
    db.exec('create table if not exists richest (id text primary key, balance real) strict')
  },
  handle(id, events, { db }) {
    const set = db.prepare(`
      insert into richest values (?, ?) on conflict (id) do update set balance = excluded.balance`)
    for (const event of events) {
      if ('balance' in event.data) set.run(id, event.data.balance)
    }
  },
  answer: {
    top: defineAnswer({
      parameters: z.object({ limit: z.coerce.number().int().min(1).max(100).default(10) }),
      answer: (db, { limit }) => db.prepare('select * from richest order by balance desc limit ?').all(limit),
    }),
  },
})
