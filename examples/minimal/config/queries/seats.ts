// The read model: a table that the node keeps up to date from the events, and a question that reads it.
import { defineAnswer, defineQuery } from 'glyn-node'
import { z } from 'glyn-node/zod'
import show, { seatCount } from '../aggregates/show.ts'

export default defineQuery({
  name: 'seats',
  filter: { aggregates: [show] },
  init: db => db.exec('create table if not exists taken (show text, seat integer, primary key (show, seat))'),
  handle(showId, events, { db }) {
    for (const { data } of events) db.prepare('insert into taken values (?, ?)').run(showId, data.seat)
  },
  answer: {
    list: defineAnswer({
      parameters: z.object({ show: z.string() }),
      answer(db, { show }) {
        const taken = db.prepare('select seat from taken where show = ?').pluck().all(show)
        return Array.from({ length: seatCount }, (_, i) => ({ seat: i + 1, isTaken: taken.includes(i + 1) }))
      },
    }),
  },
})
