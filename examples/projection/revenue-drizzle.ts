// The projection of revenue.ts, written with Drizzle: DATABASE_URL=postgres://… node revenue-drizzle.ts [node…]
import { sql } from 'drizzle-orm'
import { drizzle } from 'drizzle-orm/node-postgres'
import { bigint, pgTable, text } from 'drizzle-orm/pg-core'
import { connect } from 'glyn-node'
import { Pool } from 'pg'
import customer from './config/aggregates/customer.ts'
import { drizzleCheckpoints } from './drizzle-checkpoints.ts'

const revenue = pgTable('revenue', {
  customer: text().primaryKey(),
  cents: bigint({ mode: 'number' }).notNull(),
})

const pool = new Pool({ connectionString: process.env['DATABASE_URL'] })
// Without these listeners, a lost connection ends the process.
const onLost = (error: Error): void => console.error(`a connection was lost: ${error.message}`)
pool.on('error', onLost).on('connect', connection => connection.on('error', onLost))
const db = drizzle(pool)
// An application has migrations for this.
await db.execute(`
  create table if not exists revenue (customer text primary key, cents bigint not null);
  create table if not exists glyn_checkpoints (name text primary key, checkpoint text not null)`)

const client = await connect(process.argv.length > 2 ? process.argv.slice(2) : './data')
const stop = new AbortController()
process.once('SIGTERM', () => stop.abort())

await client.project({
  name: 'revenue',
  filter: { aggregates: [customer], eventTypes: ['Charged'] },
  store: drizzleCheckpoints(db),
  async handle(events, tx) {
    const rows = [...Map.groupBy(events, event => event.aggregate.id)].map(([id, charges]) => ({
      customer: id,
      cents: charges.reduce((sum, { data }) => sum + data.cents, 0),
    }))
    await tx
      .insert(revenue)
      .values(rows)
      .onConflictDoUpdate({
        target: revenue.customer,
        set: { cents: sql`${revenue.cents} + excluded.cents` },
      })
  },
  signal: stop.signal,
})
await client.close()
await pool.end()
