// A checkpoint store for Drizzle. It uses the same table as `postgresCheckpoints`. Add that table to your migrations.
import { and, eq, sql } from 'drizzle-orm'
import type { NodePgDatabase } from 'drizzle-orm/node-postgres'
import { pgTable, text } from 'drizzle-orm/pg-core'
import type { CheckpointStore } from 'glyn-node'

export const checkpoints = pgTable('glyn_checkpoints', {
  name: text().primaryKey(),
  checkpoint: text().notNull(),
})

type Transaction = Parameters<Parameters<NodePgDatabase['transaction']>[0]>[0]

export const drizzleCheckpoints = (db: NodePgDatabase): CheckpointStore<Transaction> => ({
  async load(name) {
    const [row] = await db.select().from(checkpoints).where(eq(checkpoints.name, name))
    return row?.checkpoint ?? null
  },
  transaction: (work, { timeoutMs }) =>
    db.transaction(async tx => {
      // Neither a slow statement nor a frozen instance may keep the checkpoint locked.
      await tx.execute(sql`select set_config('statement_timeout', ${`${timeoutMs}`}, true)`)
      await tx.execute(sql`select set_config('idle_in_transaction_session_timeout', ${`${timeoutMs}`}, true)`)
      await work(tx)
      // This fails if `handle` has ignored a failed statement, which the commit would not report.
      await tx.execute(sql`select 1`)
    }),
  async save(tx, { name, expected, next }) {
    const { rowCount } = await (expected === null
      ? tx.insert(checkpoints).values({ name, checkpoint: next }).onConflictDoNothing()
      : tx
          .update(checkpoints)
          .set({ checkpoint: next })
          .where(and(eq(checkpoints.name, name), eq(checkpoints.checkpoint, expected))))
    return rowCount === 1
  },
})
