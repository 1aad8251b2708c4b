// What the page shows. Each question filters by `org` or `user`, which config/users.ts fixes.

import { defineAnswer, defineQuery } from 'glyn-node'
import { z } from 'glyn-node/zod'
import organisation, { type Role } from '../aggregates/organisation.ts'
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
    aggregates: [organisation, subscription, ticket],
    eventTypes: [
      'MemberAdded',
      'MemberRemoved',
      'Subscribed',
      'PlanChanged',
      'Cancelled',
      'Opened',
      'Closed',
    ],
  },
  init: db =>
    db.exec(`
      create table if not exists members (org text, user text, role text not null, primary key (org, user)) strict;
      create index if not exists members_by_user on members (user, org);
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
      else if (event.type === 'MemberAdded')
        db.prepare('replace into members values (?, ?, ?)').run(id, event.data.user, event.data.role)
      else if (event.type === 'MemberRemoved')
        db.prepare('delete from members where org = ? and user = ?').run(id, event.data.user)
      else if (event.type === 'Cancelled') db.prepare('delete from plans where org = ?').run(id)
      else db.prepare('insert or replace into plans values (?, ?)').run(id, event.data.plan)
    }
  },
  answer: {
    organisations: defineAnswer({
      parameters: z.object({ user: z.string() }),
      answer: (db, { user }) =>
        db
          .prepare<[string], { org: string; role: Role }>(
            'select org, role from members where user = ? order by org limit 100',
          )
          .all(user),
    }),
    members: defineAnswer({
      parameters: z.object({ org: z.string() }),
      answer: (db, { org }) =>
        db
          .prepare<[string], { user: string; role: Role }>(
            'select user, role from members where org = ? order by user',
          )
          .all(org),
    }),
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
