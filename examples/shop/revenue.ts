// Keeps the revenue of each show in PostgreSQL, where reports and BI tools can read it.
import { type GlynNode, postgresCheckpoints } from 'glyn-node'
import type { Pool } from 'pg'
import order from './config/aggregates/order.ts'

/** The example starts with an empty history, so the rows and the checkpoint of an earlier run must go. */
export async function resetRevenue(pool: Pool): Promise<void> {
  await pool.query(`
    drop table if exists shop_revenue, shop_checkpoints;
    create table shop_revenue (show text primary key, paid_cents bigint not null, refunded_cents bigint not null)`)
}

/** Runs until `signal` is aborted. Each payment and each refund counts exactly once. */
export async function projectRevenue(node: GlynNode, pool: Pool, signal: AbortSignal): Promise<void> {
  await node.project({
    name: 'revenue',
    filter: { aggregates: [order], eventTypes: ['PaymentRecorded', 'Refunded'] },
    store: postgresCheckpoints(pool, { table: 'shop_checkpoints' }),
    async handle(events, transaction) {
      await transaction.query(
        `insert into shop_revenue
         select show, sum(paid), sum(refunded)
         from unnest($1::text[], $2::bigint[], $3::bigint[]) as batch (show, paid, refunded) group by show
         on conflict (show) do update set
           paid_cents = shop_revenue.paid_cents + excluded.paid_cents,
           refunded_cents = shop_revenue.refunded_cents + excluded.refunded_cents`,
        [
          events.map(({ data }) => data.show),
          events.map(({ type, data }) => (type === 'PaymentRecorded' ? data.cents : 0)),
          events.map(({ type, data }) => (type === 'Refunded' ? data.cents : 0)),
        ],
      )
    },
    signal,
  })
}
