import { defineQuery } from 'glyn-node'
import customer from '../aggregates/customer.ts'

export default defineQuery({
  name: 'names',
  filter: { aggregates: [customer] },
  handlesRemoved: true,
  init(db) {
    db.exec('create table if not exists names (id text primary key, name text, email text) strict')
  },
  handle(id, events, { db }) {
    for (const { type, data } of events) {
      if (type === 'Registered')
        db.prepare('insert into names values (?, ?, ?)').run(id, data.name, data.email)
      if (type === 'glyn.Forgotten' || type === 'glyn.Removed')
        db.prepare('delete from names where id = ?').run(id)
    }
  },
  answer: {
    all: db => db.prepare('select id, name from names order by id').all(),
  },
})
