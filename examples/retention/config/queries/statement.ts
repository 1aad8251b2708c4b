import { defineQuery } from 'glyn-node'
import account from '../aggregates/account.ts'

// The lines of this year, for each account that is there.
export default defineQuery({
  name: 'statement',
  filter: { aggregates: [account], eventTypes: ['Booked', 'BalanceCarried', 'glyn.Removed'] },
  needsEnded: false,
  init: db => db.exec('create table if not exists lines (id text, type text, amount integer) strict'),
  handle(id, events, { db }) {
    for (const { type, data } of events) {
      // A rebuild may not get what came before.
      if (type === 'glyn.Removed') db.prepare('delete from lines where id = ?').run(id)
      else db.prepare('insert into lines values (?, ?, ?)').run(id, type, data.amount)
    }
  },
  answer: {
    of: (db, { id }: { id: string }) =>
      db.prepare('select type, amount from lines where id = ? order by rowid').all(id),
  },
})
