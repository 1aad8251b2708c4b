// A projection copies a history from a node to PostgreSQL, with one batched insert per transaction.

import { Pool } from 'pg'
import { connect } from '../src/client/connect.ts'
import { postgresCheckpoints } from '../src/client/projection/postgres-checkpoints.ts'
import { fillNode } from './fill-store.ts'
import { startChildNode } from './nodes.ts'
import { startPostgres } from './postgres.ts'
import { atLeast, formatCount, plain, row } from './report/figures.ts'
import { runPart } from './run-part.ts'

await runPart(async ({ folder, accounts, events: fullHistory }, cleanUp) => {
  const events = fullHistory / 2
  await fillNode(folder, { events, accounts })
  const node = await startChildNode(folder, 'library-node', cleanUp)
  const pool = new Pool({ connectionString: await startPostgres(folder, cleanUp) })
  cleanUp(() => pool.end())
  await pool.query(
    'create table deposits (id text primary key, account text not null, amount integer not null)',
  )
  const client = await connect(node.control)
  cleanUp(() => client.close())

  let transactions = 0
  const beganMs = performance.now()
  await client.project({
    name: 'deposits',
    filter: { aggregateTypes: ['bank_account'] },
    store: postgresCheckpoints(pool),
    until: 'now',
    async handle(batch, transaction) {
      transactions += 1
      await transaction.query(
        'insert into deposits select * from unnest($1::text[], $2::text[], $3::integer[])',
        [
          batch.map(({ id }) => id),
          batch.map(({ aggregate }) => aggregate.id),
          batch.map(({ data }) => (data as { readonly amount: number }).amount),
        ],
      )
    },
  })
  const seconds = (performance.now() - beganMs) / 1000
  const { rows } = await pool.query<{ readonly count: string }>('select count(*) from deposits')
  if (Number(rows[0]?.count) !== events)
    throw new Error(`the table has ${rows[0]?.count} rows, not ${events}`)
  return [
    row('projection', `${formatCount(events)} events into PostgreSQL`, {
      transactions: plain(transactions),
      'events per second': atLeast(5000, plain(events / seconds)),
    }),
  ]
})
