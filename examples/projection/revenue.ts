// Keeps the revenue per customer in PostgreSQL: DATABASE_URL=postgres://… node revenue.ts [node…]
import { connect, postgresCheckpoints } from 'glyn-node'
import { Pool } from 'pg'
import customer from './config/aggregates/customer.ts'

const pool = new Pool({ connectionString: process.env['DATABASE_URL'] })
pool.on('error', error => console.error(`an idle connection was lost: ${error.message}`))
await pool.query('create table if not exists revenue (customer text primary key, cents bigint not null)')

const client = await connect(process.argv.length > 2 ? process.argv.slice(2) : './data')
const stop = new AbortController()
process.once('SIGTERM', () => stop.abort())

await client.project({
  name: 'revenue',
  filter: { aggregates: [customer], eventTypes: ['Charged'] },
  store: postgresCheckpoints(pool),
  async handle(events, transaction) {
    await transaction.query(
      `insert into revenue
       select customer, sum(cents) from unnest($1::text[], $2::bigint[]) as batch (customer, cents) group by customer
       on conflict (customer) do update set cents = revenue.cents + excluded.cents`,
      [events.map(event => event.aggregate.id), events.map(event => event.data.cents)],
    )
  },
  signal: stop.signal,
})
await client.close()
await pool.end()
