// The claims with their status, and with the model's summary for the approvers.
import { defineQuery } from 'glyn-node'
import claim, { statusAfter } from '../aggregates/claim.ts'

export default defineQuery({
  name: 'claims',
  filter: { aggregates: [claim] },
  init: db =>
    db.exec(
      'create table if not exists claims (id text primary key, cents integer, status text, summary text)',
    ),
  handle(id, events, { db }) {
    for (const { type, data } of events) {
      if (type === 'Submitted') db.prepare('insert into claims (id, cents) values (?, ?)').run(id, data.cents)
      if (type === 'Assessed') db.prepare('update claims set summary = ? where id = ?').run(data.summary, id)
      if (type in statusAfter)
        db.prepare('update claims set status = ? where id = ?').run(statusAfter[type], id)
    }
  },
  answer: {
    latest: db => db.prepare('select id, status, summary from claims order by rowid desc limit 100').all(),
    totals: db =>
      db.prepare('select status, count(*) as claims, sum(cents) as cents from claims group by 1').all(),
  },
})
