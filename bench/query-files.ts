// The source text of the queries that the part `queries` loads.
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

/** Adds a query to the config directory that nodes in this folder use by default. */
export function writeQuery(folder: string, file: string, text: string): void {
  const directory = join(folder, 'config', 'queries')
  mkdirSync(directory, { recursive: true })
  writeFileSync(join(directory, file), text)
}

/** Counts the events of each aggregate. */
export const countingQuery = (name: string): string => `
import { defineQuery, type EventEnvelope } from 'glyn-node'
export default defineQuery({
  name: '${name}',
  init: db => void db.exec('create table if not exists counts (id text primary key, events integer)'),
  handle(id: string, events: readonly EventEnvelope[], { db }) {
    db.prepare('insert into counts values (?, ?) on conflict do update set events = events + excluded.events')
      .run(id, events.length)
  },
  answer: { get: (db, { id }: { id: string }) => db.prepare('select * from counts where id = ?').get(id) },
})
`
