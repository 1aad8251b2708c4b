// The invoices of each customer.
//
//   glyn-node query invoices list customer=acme
import { defineAnswer, defineQuery } from 'glyn-node'
import { z } from 'glyn-node/zod'
import subscription, { type Plan } from '../aggregates/subscription.ts'

export interface Invoice {
  readonly invoice: number
  readonly period: string
  readonly plan: Plan
  readonly cents: number
  readonly status: 'open' | 'paid'
}

export default defineQuery({
  name: 'invoices',
  filter: { aggregates: [subscription], eventTypes: ['Billed', 'UpgradeBilled', 'Paid'] },
  init: db =>
    db.exec(`create table if not exists invoices (
      customer text, invoice integer, period text not null, plan text not null, cents integer not null,
      status text not null, primary key (customer, invoice)
    ) strict`),
  handle(customer, events, { db }) {
    const insert = db.prepare("insert into invoices values (?, ?, ?, ?, ?, 'open')")
    const pay = db.prepare("update invoices set status = 'paid' where customer = ? and invoice = ?")
    for (const { type, data } of events) {
      if (type === 'Paid') pay.run(customer, data.invoice)
      else insert.run(customer, data.invoice, data.period, data.plan, data.cents)
    }
  },
  answer: {
    list: defineAnswer({
      parameters: z.object({ customer: z.string() }),
      answer: (db, { customer }) =>
        db
          .prepare<[string], Invoice>(
            'select invoice, period, plan, cents, status from invoices where customer = ? order by invoice',
          )
          .all(customer),
    }),
  },
})
