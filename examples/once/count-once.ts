// Copies events into a database of your own, so that each event counts once, wherever the program stops.
import type { DatabaseSync } from 'node:sqlite'
import type { Client } from 'glyn-node'

/** Adds all new `Charged` events to the table `revenue`. The same statements work in PostgreSQL. */
export async function copyRevenue(client: Pick<Client, 'subscribe'>, db: DatabaseSync): Promise<void> {
  db.exec(`
    create table if not exists revenue (customer text primary key, cents integer not null);
    create table if not exists seen (event_id text primary key);
    create table if not exists checkpoint (id integer primary key, token text not null);
    insert into checkpoint values (1, 'start') on conflict do nothing`)
  const markSeen = db.prepare('insert into seen values (?) on conflict do nothing')
  const add = db.prepare(
    'insert into revenue values (?, ?) on conflict (customer) do update set cents = revenue.cents + excluded.cents',
  )
  const saveToken = db.prepare('update checkpoint set token = ?')

  const from = String(db.prepare('select token from checkpoint').get()?.['token'])
  const events = client.subscribe({ from, until: 'now', filter: { eventTypes: ['Charged'] } })
  for await (const event of events) {
    db.exec('begin')
    try {
      // The token covers whole commands only, so the events of an interrupted command are redelivered.
      const isNew = markSeen.run(event.id).changes > 0
      if (isNew) add.run(event.aggregate.id, (event.data as { cents: number }).cents)
      saveToken.run(events.token())
      db.exec('commit')
    } catch (error) {
      db.exec('rollback')
      throw error
    }
  }
}
