// The current plan of each customer.
import { defineAnswer, defineQuery } from 'glyn-node'
import { z } from 'glyn-node/zod'
import subscription, { type Plan } from '../aggregates/subscription.ts'

export default defineQuery({
  name: 'plans',
  filter: { aggregates: [subscription], eventTypes: ['Subscribed', 'PlanChanged', 'Cancelled'] },
  init: db => db.exec('create table if not exists plans (org text primary key, plan text not null) strict'),
  handle(org, events, { db }) {
    for (const { type, data } of events) {
      if (type === 'Cancelled') db.prepare('delete from plans where org = ?').run(org)
      else db.prepare('replace into plans values (?, ?)').run(org, data.plan)
    }
  },
  answer: {
    current: defineAnswer({
      parameters: z.object({ org: z.string() }),
      answer: (db, { org }) =>
        db.prepare<[string], Plan>('select plan from plans where org = ?').pluck().get(org) ?? null,
    }),
  },
})
