// The source text of queries that several parts load.
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

/** Adds a query to the config directory that nodes in this folder use by default. */
export function writeQuery(folder: string, file: string, text: string): void {
  const directory = join(folder, 'config', 'queries')
  mkdirSync(directory, { recursive: true })
  writeFileSync(join(directory, file), text)
}

/** Counts the events of each aggregate. `fields` is the source text of further fields of the definition. */
export const countingQuery = (name: string, fields = ''): string => `
import { defineQuery, type EventEnvelope } from 'glyn-node'
export default defineQuery({
  name: '${name}', ${fields}
  init: db => void db.exec('create table if not exists counts (id text primary key, events integer)'),
  handle(id: string, events: readonly EventEnvelope[], { db }) {
    db.prepare('insert into counts values (?, ?) on conflict do update set events = events + excluded.events')
      .run(id, events.length)
  },
  answer: { get: (db, { id }: { id: string }) => db.prepare('select * from counts where id = ?').get(id) },
})
`

/** Writes a row for each deposit of a prefilled history. */
export const balancesQuery = `
export default {
  name: 'balances',
  init: db => db.exec('create table if not exists balance (id text primary key, amount integer not null)'),
  handle(id, events, { db }) {
    const deposit = db.prepare('insert into balance values (?, ?) on conflict do update set amount = amount + excluded.amount')
    for (const event of events) deposit.run(id, event.data.amount)
  },
  answer: { total: db => db.prepare('select total(amount) from balance').pluck().get() },
}
`
