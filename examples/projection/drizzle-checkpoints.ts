// A checkpoint store for Drizzle on a `Pool` of `pg`. Add the table to your schema, or a migration tool may drop it.
import { NodePgSession, NodePgTransaction } from 'drizzle-orm/node-postgres'
import { PgDialect, type PgDialectConfig, pgTable, text } from 'drizzle-orm/pg-core'
import { type CheckpointStore, postgresCheckpoints } from 'glyn-node'
import type { Pool, PoolClient } from 'pg'

export const checkpoints = pgTable('glyn_checkpoints', {
  name: text().primaryKey(),
  checkpoint: text().notNull(),
})

type NoSchema = Record<string, never>
type Transaction = NodePgTransaction<NoSchema, NoSchema> & { readonly connection: PoolClient }

/** If you pass `casing` to `drizzle`, pass it here too. */
export function drizzleCheckpoints(
  db: { readonly $client: Pool },
  config?: PgDialectConfig,
): CheckpointStore<Transaction> {
  // `db.transaction` leaks a connection that is lost at `begin`, and keeps reusing one to a former primary.
  const store = postgresCheckpoints(db.$client)
  const dialect = new PgDialect(config)
  function toTransaction(connection: PoolClient): Transaction {
    const session = new NodePgSession<NoSchema, NoSchema>(connection, dialect, undefined)
    const tx = new NodePgTransaction<NoSchema, NoSchema>(dialect, session, undefined)
    return Object.assign(tx, { connection })
  }
  return {
    load: store.load,
    transaction: (work, limit) => store.transaction(connection => work(toTransaction(connection)), limit),
    save: (tx, change) => store.save(tx.connection, change),
  }
}
