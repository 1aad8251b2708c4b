// The seat map of each show: glyn-node query seats map show=hamlet
import { defineAnswer, defineQuery } from 'glyn-node'
import { z } from 'glyn-node/zod'
import order, { hasSeats, statusAfter } from '../aggregates/order.ts'
import show from '../aggregates/show.ts'

export interface SeatMap {
  readonly title: string
  readonly status: 'on-sale' | 'cancelled'
  readonly cents: number
  readonly seats: readonly { readonly seat: string; readonly status: 'free' | 'held' | 'sold' }[]
}

// Events of different orders can arrive in any order, so each order changes only its own rows.
export default defineQuery({
  name: 'seats',
  filter: { aggregates: [show, order] },
  init(db) {
    db.exec(`
      create table if not exists shows (
        id text primary key, title text not null, status text not null, cents integer not null, seats text not null
      ) strict;
      create table if not exists taken (
        order_id text, seat text, show text not null, status text not null, primary key (order_id, seat)
      ) strict;
      create index if not exists taken_by_seat on taken (show, seat)`)
  },
  handle(id, events, { db }) {
    for (const { type, data } of events) {
      if (type === 'ShowScheduled') {
        const insert = db.prepare("insert into shows values (?, ?, 'on-sale', ?, ?)")
        insert.run(id, data.title, data.cents, JSON.stringify(data.seats))
      } else if (type === 'ShowCancelled') {
        db.prepare("update shows set status = 'cancelled' where id = ?").run(id)
      } else if (type === 'SeatsHeld') {
        const insert = db.prepare("insert or ignore into taken values (?, ?, ?, 'held')")
        for (const seat of data.seats) insert.run(id, seat, data.show)
      } else if (type === 'PaymentRecorded') {
        db.prepare("update taken set status = 'sold' where order_id = ?").run(id)
      } else if (!hasSeats(statusAfter[type])) {
        db.prepare('delete from taken where order_id = ?').run(id)
      }
    }
  },
  answer: {
    map: defineAnswer({
      parameters: z.strictObject({ show: z.string() }),
      answer(db, { show }): SeatMap | null {
        const found = db.prepare('select title, status, cents from shows where id = ?').get(show) as
          | Omit<SeatMap, 'seats'>
          | undefined
        if (found === undefined) return null
        const seats = db
          .prepare(`
            select listed.value as seat, coalesce(max(taken.status), 'free') as status
            from shows join json_each(shows.seats) as listed
            left join taken on taken.show = shows.id and taken.seat = listed.value
            where shows.id = ? group by listed.key order by listed.key`)
          .all(show) as SeatMap['seats']
        return { ...found, seats }
      },
    }),
  },
})
