// The LogAdmin in PostgreSQL.
import type { Log } from '../../core/log.ts'
import { controllerPartition } from '../../core/partitions/partition-of.ts'
import { entryValues, insertEntriesSql } from '../../log-engine/postgres/entry-rows.ts'
import { clusterIdSql } from '../../log-engine/postgres/log-format.ts'
import { openLogSchema } from '../../log-engine/postgres/log-schema.ts'
import { partitionEndsSql } from '../../log-engine/postgres/log-statements.ts'
import { createPostgresLogStore } from '../../log-engine/postgres/postgres-log-store.ts'
import { serverIdentitySql } from '../../log-engine/postgres/server-facts.ts'
import { createConnections, type Session } from '../../store/postgres/connections.ts'
import {
  checkPostgresOptions,
  type PostgresOptions,
  quoteSchema,
} from '../../store/postgres/postgres-options.ts'
import { type Adoption, changedMeanwhile, type LogAdmin, type LogPage, notEmpty } from './log-admin.ts'

/** Reading a page from a slow disk may take longer than a node may pause in a transaction. */
const idleMsMax = 60_000

/** Connects at the first call. Throws INVALID_CONFIGURATION for an invalid option. */
export function createPostgresLogAdmin(options: PostgresOptions, log: Log): LogAdmin {
  const settings = checkPostgresOptions(options)
  const { location } = settings
  const schema = quoteSchema(settings.schema)
  const store = createPostgresLogStore(settings, log)
  const connections = createConnections(settings)

  /** The action also gets the expression for the server's identity, whose refusal would abort the transaction. */
  async function inTransaction(action: (session: Session, server: string) => Promise<void>): Promise<void> {
    const server = await serverIdentitySql(connections)
    await connections.run(session =>
      session.transaction(async () => {
        await session.query(`set local idle_in_transaction_session_timeout = ${idleMsMax}`)
        await action(session, server)
      }),
    )
  }

  async function append(session: Session, pages: Iterable<LogPage>): Promise<void> {
    for (const page of pages) {
      const last = page.entries.at(-1)
      if (last === undefined) continue
      await session.query(insertEntriesSql(schema), entryValues([page]))
      await session.query(
        `insert into ${schema}.partitions (partition, term, last_idx, last_hash) values ($1, $2, $3, $4)
         on conflict (partition) do update set term = $2, leader = null, last_idx = $3, last_hash = $4`,
        [page.partition, last.term, last.index, Buffer.from(last.hash)],
      )
    }
  }

  /** The locks make a commit or a takeover wait, which then finds another term. */
  async function lockAsExpected(session: Session, expected: Adoption['expected']): Promise<void> {
    const [cluster] = await session.query<{ id: string }>(
      `select ${clusterIdSql} as id from ${schema}.cluster where id = 1 for update`,
    )
    await session.query(`select from ${schema}.partitions where partition >= 0 order by partition for update`)
    // Only a new statement sees the entries of a commit that held one of the locks.
    const rows = await session.query<{ term: number; hash: Buffer }>(
      `${partitionEndsSql(schema)} order by partition`,
    )
    const isSame = expected.partitions.every(
      ({ term, end }, at) => rows[at]?.term === term && rows[at].hash.equals(end.hash),
    )
    if (cluster?.id !== expected.clusterId || !isSame) throw changedMeanwhile(location)
  }

  return {
    ...store,
    readAggregate: ({ type, id }) =>
      connections.run(
        session =>
          session.query<{ index: number; payload: Buffer }>(
            `select idx as index, payload from ${schema}.log where aggregate_type = $1 and aggregate_id = $2 order by idx`,
            [type, id],
          ),
        { isRepeatable: true },
      ),
    async reserve() {
      await openLogSchema(connections, settings.schema)
      await inTransaction(async session => {
        // Forming a cluster inserts this row too, so it now fails, also in older releases. An upload overwrites the row.
        await session.query(
          `insert into ${schema}.partitions (partition, term, last_idx, last_hash)
           values (${controllerPartition}, 0, 0, '') on conflict do nothing`,
        )
        if ((await session.query(`select id from ${schema}.cluster`)).length > 0) throw notEmpty(location)
      })
    },
    async upload(cluster, pages) {
      await openLogSchema(connections, settings.schema)
      await inTransaction(async (session, server) => {
        // Nobody sees this row before the commit. A node that starts meanwhile waits for it, and forms no cluster.
        const inserted = await session.query(
          `insert into ${schema}.cluster (id, settings, key_store, server)
           values (1, $1, $2, ${server}) on conflict do nothing returning id`,
          [JSON.stringify(cluster.settings), cluster.keyStore],
        )
        if (inserted.length === 0) throw notEmpty(location)
        await append(session, pages())
      })
    },
    adopt: adoption =>
      inTransaction(async (session, server) => {
        await lockAsExpected(session, adoption.expected)
        await session.query(`delete from ${schema}.log where partition = ${controllerPartition}`)
        await session.query(`delete from ${schema}.nodes`)
        await append(session, adoption.pages)
        await session.query(
          `update ${schema}.cluster set settings = $1, key_store = $2, halt = null, server = ${server}
           where id = 1`,
          [JSON.stringify(adoption.settings), adoption.keyStore],
        )
      }),
    async close() {
      await Promise.all([store.close(), connections.close()])
    },
  }
}
