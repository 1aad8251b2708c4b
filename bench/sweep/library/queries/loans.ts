// A row for each loan. The events of a faulty loan are parked. It reads no personal field, because `forget` would wait for the
// pause between rebuilds.
import { defineQuery, type EventEnvelope } from 'glyn-node'
import type { LoanEvent } from '../aggregates/loan.ts'

export default defineQuery({
  name: 'loans',
  filter: { aggregateTypes: ['loan'], eventTypes: ['Lent'] },
  onError: 'park',
  attempts: 1,
  init: db => void db.exec('create table if not exists loans (id text primary key, time text)'),
  handle(id, events: readonly EventEnvelope<LoanEvent>[], { db }) {
    for (const { data, time } of events) {
      if (data.isFaulty === true) throw new Error('the loan is faulty')
      db.prepare('insert or replace into loans values (?, ?)').run(id, time)
    }
  },
  answer: {
    get: (db, { id }: { id: string }) => db.prepare('select * from loans where id = ?').get(id) ?? {},
  },
})
