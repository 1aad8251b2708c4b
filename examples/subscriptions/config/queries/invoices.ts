// The invoices of each customer.
//
//   glyn-node query invoices list customer=acme
import { defineAnswer, defineQuery } from 'glyn-node'
import { z } from 'glyn-node/zod'
import subscription, { type Plan } from '../aggregates/subscription.ts'

export interface Invoice {
  readonly period: string
  readonly plan: Plan
  readonly cents: number
}

export default defineQuery({
  name: 'invoices',
  filter: { aggregates: [subscription], eventTypes: ['Billed'] },
  init: db =>
    db.exec(`create table if not exists invoices (
      customer text, sequence integer, period text not null, plan text not null, cents integer not null,
      primary key (customer, sequence)
    ) strict`),
  handle(customer, events, { db }) {
    const insert = db.prepare('insert into invoices values (?, ?, ?, ?, ?)')
    for (const { sequence, data } of events)
      insert.run(customer, sequence, data.period, data.plan, data.cents)
  },
  answer: {
    list: defineAnswer({
      parameters: z.object({ customer: z.string() }),
      answer: (db, { customer }) =>
        db
          .prepare<[string], Invoice>(
            'select period, plan, cents from invoices where customer = ? order by sequence',
          )
          .all(customer),
    }),
  },
})
