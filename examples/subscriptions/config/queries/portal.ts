// What the page shows. Each question filters by `org` or `user`, which config/users.ts fixes.

import { createHash } from 'node:crypto'
import { defineAnswer, defineQuery } from 'glyn-node'
import { z } from 'glyn-node/zod'
import organisation, { type Role } from '../aggregates/organisation.ts'
import profile from '../aggregates/profile.ts'
import ticket from '../aggregates/ticket.ts'

export interface TicketRow {
  readonly id: string
  readonly title: string
  /** The author's name, or the id of an author who has none. */
  readonly author: string
  readonly authorId: string
  readonly status: 'open' | 'closed'
  readonly opened: string
}

export interface Profile {
  readonly name: string
  /** It is `done` once the stored name can no longer be read. */
  readonly erasure: 'requested' | 'done' | null
}

/** The suffix tells two former users apart. It comes from the opaque id, which members see anyway. */
const formerName = (user: string) =>
  `Former user ${createHash('sha256').update(user).digest('hex').slice(0, 6)}`

const ticketsPerPage = 25
const ofOrg = z.object({ org: z.string() })
const selectTickets = `select id, title, coalesce(name, author) as author, author as authorId, status, opened
  from tickets left join names on user = author where org = ?`

export default defineQuery({
  name: 'portal',
  filter: { aggregates: [organisation, profile, ticket] },
  init: db =>
    db.exec(`
      create table if not exists members (org text, user text, role text not null, primary key (org, user)) strict;
      create index if not exists members_by_user on members (user, org);
      create table if not exists invitations (
        org text, hash text, role text not null, expiresAt text not null, primary key (org, hash)
      ) strict;
      create table if not exists names (user text primary key, name text not null, erasure text) strict;
      create table if not exists tickets (
        id text primary key, org text not null, title text not null, author text not null, status text not null,
        opened text not null
      ) strict;
      create index if not exists tickets_of_org on tickets (org, opened, id);
      create index if not exists tickets_by_status on tickets (org, status desc, opened desc, id)`),
  handle(id, events, { db }) {
    const run = (sql: string, ...values: string[]) => db.prepare(sql).run(id, ...values)
    for (const { type, data, time, isErased } of events) {
      if (type === 'Opened')
        run("insert into tickets values (?, ?, ?, ?, 'open', ?)", data.org, data.title, data.author, time)
      else if (type === 'Closed') run("update tickets set status = 'closed' where id = ?")
      else if (type === 'MemberAdded') run('replace into members values (?, ?, ?)', data.user, data.role)
      else if (type === 'MemberRemoved') run('delete from members where org = ? and user = ?', data.user)
      else if (type === 'InvitationCreated')
        run('insert into invitations values (?, ?, ?, ?)', data.hash, data.role, data.expiresAt)
      else if (type === 'InvitationClosed')
        run('delete from invitations where org = ? and hash = ?', data.hash)
      else if (type === 'NameSet' && isErased) run("replace into names values (?, ?, 'done')", formerName(id))
      else if (type === 'NameSet') run('replace into names values (?, ?, null)', data.name)
      else if (type === 'ErasureRequested')
        run(
          `insert into names values (?, ?, 'done')
           on conflict do update set name = excluded.name, erasure = coalesce(erasure, 'requested')`,
          formerName(id),
        )
    }
  },
  answer: {
    profile: defineAnswer({
      parameters: z.object({ user: z.string() }),
      answer: (db, { user }) =>
        db.prepare<[string], Profile>('select name, erasure from names where user = ?').get(user) ?? null,
    }),
    organisations: defineAnswer({
      parameters: z.object({ user: z.string() }),
      answer: (db, { user }) =>
        db
          .prepare<[string], { org: string; role: Role }>(
            'select org, role from members where user = ? order by org',
          )
          .all(user),
    }),
    members: defineAnswer({
      parameters: ofOrg,
      answer: (db, { org }) =>
        db
          .prepare<[string], { user: string; name: string; role: Role }>(
            `select user, coalesce(name, user) as name, role
             from members left join names using (user) where org = ? order by 2, user`,
          )
          .all(org),
    }),
    invitations: defineAnswer({
      parameters: ofOrg,
      answer: (db, { org }) =>
        db
          .prepare<[string], { hash: string; role: Role; expiresAt: string }>(
            'select hash, role, expiresAt from invitations where org = ? order by expiresAt desc, hash',
          )
          .all(org),
    }),
    // One page of ids: open tickets before closed ones, and the newest first.
    tickets: defineAnswer({
      parameters: ofOrg.extend({ page: z.int().min(0).default(0) }),
      answer(db, { org, page }) {
        const ids = db
          .prepare<[string, number, number], string>(
            'select id from tickets where org = ? order by status desc, opened desc, id limit ? offset ?',
          )
          .pluck()
          .all(org, ticketsPerPage + 1, page * ticketsPerPage)
        return { ids: ids.slice(0, ticketsPerPage), hasMore: ids.length > ticketsPerPage }
      },
    }),
    ticket: defineAnswer({
      parameters: ofOrg.extend({ id: z.string() }),
      answer: (db, { org, id }) =>
        db.prepare<[string, string], TicketRow>(`${selectTickets} and id = ?`).get(org, id) ?? null,
    }),
    // One page of all tickets, oldest first. For the next page, pass `opened` and `id` of the last row.
    export: defineAnswer({
      parameters: ofOrg.extend({ opened: z.string(), id: z.string() }),
      answer: (db, { org, opened, id }) =>
        db
          .prepare<[string, string, string], TicketRow>(
            `${selectTickets} and (opened, id) > (?, ?) order by opened, id limit 500`,
          )
          .all(org, opened, id),
    }),
  },
})
