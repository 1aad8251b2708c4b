// The code that the parts `visitors` and `start` run on a node and in their limit. A node gets a copy, so it imports only types.
import type { Database } from 'better-sqlite3'

interface Message {
  readonly type: string
  readonly data: unknown
}

export const order = {
  type: 'order',
  emptyState: { notes: 0 },
  handle: (_: unknown, { data }: Message): Message => ({ type: 'Noted', data }),
  apply: ({ notes }: { readonly notes: number }) => ({ notes: notes + 1 }),
}

export const orders = {
  name: 'orders',
  filter: { aggregateTypes: ['order'] },
  init: (db: Database) =>
    void db.exec('create table if not exists orders (id text primary key, notes integer)'),
  handle(id: string, events: readonly Message[], { db }: { readonly db: Database }): void {
    db.prepare(
      'insert into orders values (?, ?) on conflict do update set notes = notes + excluded.notes',
    ).run(id, events.length)
  },
  answer: {
    notes: (db: Database, { id }: { readonly id: string }) =>
      db.prepare('select notes from orders where id = ?').get(id),
  },
}
