// What the page shows to every user of an organisation. Each question filters by `org`, which config/users.ts fixes.
import { defineAnswer, defineQuery } from 'glyn-node'
import { z } from 'glyn-node/zod'
import subscription, { type Plan } from '../aggregates/subscription.ts'
import ticket from '../aggregates/ticket.ts'

export interface TicketRow {
  readonly title: string
  readonly author: string
  readonly status: 'open' | 'closed'
}

export default defineQuery({
  name: 'portal',
  filter: {
    aggregates: [subscription, ticket],
    eventTypes: ['Subscribed', 'PlanChanged', 'Cancelled', 'Opened', 'Closed'],
  },
  init: db =>
    db.exec(`
      create table if not exists plans (org text primary key, plan text not null) strict;
      create table if not exists tickets (
        id text primary key, org text not null, title text not null, author text not null, status text not null,
        opened text not null
      ) strict;
      create index if not exists tickets_of_org on tickets (org, opened)`),
  handle(id, events, { db }) {
    for (const event of events) {
      if (event.type === 'Opened') {
        const { org, title, author } = event.data
        db.prepare("insert into tickets values (?, ?, ?, ?, 'open', ?)").run(
          id,
          org,
          title,
          author,
          event.time,
        )
      } else if (event.type === 'Closed')
        db.prepare("update tickets set status = 'closed' where id = ?").run(id)
      else if (event.type === 'Cancelled') db.prepare('delete from plans where org = ?').run(id)
      else db.prepare('insert or replace into plans values (?, ?)').run(id, event.data.plan)
    }
  },
  answer: {
    overview: defineAnswer({
      parameters: z.object({ org: z.string() }),
      answer: (db, { org }) => ({
        plan: db.prepare<[string], Plan>('select plan from plans where org = ?').pluck().get(org) ?? null,
        tickets: db
          .prepare<[string], string>('select id from tickets where org = ? order by opened desc, id limit 25')
          .pluck()
          .all(org),
      }),
    }),
    ticket: defineAnswer({
      parameters: z.object({ org: z.string(), id: z.string() }),
      answer: (db, { org, id }) =>
        db
          .prepare<[string, string], TicketRow>(
            'select title, author, status from tickets where org = ? and id = ?',
          )
          .get(org, id) ?? null,
    }),
  },
})
