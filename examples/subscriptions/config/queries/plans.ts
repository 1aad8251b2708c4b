// The current plan of each customer, what it costs, and until when it is billed.
import { defineAnswer, defineQuery } from 'glyn-node'
import { z } from 'glyn-node/zod'
import subscription, { nextBillingDate, type Plan, prices } from '../aggregates/subscription.ts'

export interface CurrentPlan {
  /** Null after a cancellation. */
  readonly plan: Plan | null
  /** Its monthly price. A customer keeps the price at which they chose the plan. Null until its first monthly invoice. */
  readonly cents: number | null
  /** After a downgrade or a cancellation, the customer has this plan until `billedUntil`. */
  readonly billedPlan: Plan | null
  readonly billedUntil: string | null
  readonly openInvoices: number
}

export default defineQuery({
  name: 'plans',
  filter: { aggregates: [subscription] },
  init: db =>
    db.exec(`create table if not exists plans (
      org text primary key, plan text, cents integer, billingDay integer, billedPlan text, billedUntil text,
      openInvoices integer not null default 0
    ) strict`),
  handle(org, events, { db }) {
    const set = (columns: string, ...values: (string | number)[]) =>
      db.prepare(`update plans set ${columns} where org = ?`).run(...values, org)
    const billingDay = db.prepare<[string], number>('select billingDay from plans where org = ?').pluck()
    db.prepare('insert or ignore into plans (org) values (?)').run(org)
    for (const { type, data } of events) {
      if (type === 'Subscribed') set('plan = ?, cents = null, billingDay = ?', data.plan, data.billingDay)
      else if (type === 'PlanChanged') set('plan = ?, cents = null', data.plan)
      else if (type === 'Cancelled') set('plan = null, cents = null')
      else if (type === 'Paid') set('openInvoices = openInvoices - 1')
      else set('billedPlan = ?, openInvoices = openInvoices + 1', data.plan)
      if (type !== 'Billed') continue
      const until = nextBillingDate(billingDay.get(org) ?? 1, data.period)
      set('billedUntil = ?, cents = iif(plan = ?, ?, cents)', until, data.plan, data.cents)
    }
  },
  answer: {
    current: defineAnswer({
      parameters: z.object({ org: z.string() }),
      answer(db, { org }) {
        const current = db
          .prepare<[string], CurrentPlan>(
            'select plan, cents, billedPlan, billedUntil, openInvoices from plans where org = ?',
          )
          .get(org)
        return { prices, current: current ?? null }
      },
    }),
  },
})
