// A projection copies a history from a node to PostgreSQL, with one batched insert per transaction.
import { join } from 'node:path'
import { Pool } from 'pg'
import { connect } from '../src/client/connect.ts'
import { postgresCheckpoints } from '../src/client/projection/postgres-checkpoints.ts'
import { openSqliteStore } from '../src/store/sqlite/sqlite-store.ts'
import { fillStore } from './fill-store.ts'
import { partitions, startChildNode, startLibraryNode } from './nodes.ts'
import { startPostgres } from './postgres.ts'
import { runPart } from './settings.ts'

export interface ProjectionResult {
  readonly events: number
  readonly transactions: number
  readonly perSecond: number
}

await runPart<ProjectionResult>(async ({ folder, accounts, rebuildEvents }, cleanUp) => {
  const events = rebuildEvents / 2
  await (await startLibraryNode(folder, () => {})).close()
  const store = await openSqliteStore({ path: join(folder, 'library-node', 'glyn.db') })
  await fillStore(store, { events, accounts, partitions })
  await store.close()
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
  return { events, transactions, perSecond: events / seconds }
})
