// The parcels that there are, with the number of their events. One that was built while events were removed has to agree with one built afterwards.
import { defineQuery } from 'glyn-node'

export default defineQuery({
  name: 'parcels',
  filter: { aggregateTypes: ['parcel'] },
  needsEnded: false,
  init(db) {
    db.exec('create table if not exists parcels (id text primary key, events integer not null) strict')
  },
  handle(id, events, { db }) {
    const count = db.prepare(
      'insert into parcels values (?, 1) on conflict do update set events = events + 1',
    )
    const remove = db.prepare('delete from parcels where id = ?')
    for (const { type } of events) (type === 'glyn.Removed' ? remove : count).run(id)
  },
  answer: { all: db => db.prepare('select id, events from parcels order by id').all() },
})
