// A shared store in PostgreSQL. The database provides ordering, durability and replication. See docs/operate/stores.md.

import { findUnknownFields, noteDroppedFields } from '../../core/code/unknown-fields.ts'
import { GlynError } from '../../core/errors.ts'
import { untilAborted } from '../../time/interruptible.ts'
import { checkAppends } from '../check-append.ts'
import type { SharedStore, StoreBinding } from '../shared-store.ts'
import { clusterOf } from './cluster-of.ts'
import { createConfirmations } from './confirmations.ts'
import { createConnections, type Session } from './connections.ts'
import { readSequences } from './judge-appends.ts'
import { toUnknownOutcome } from './postgres-errors.ts'
import {
  checkPostgresOptions,
  type PostgresOptions,
  postgresOptionFields,
  quoteSchema,
} from './postgres-options.ts'
import { openSchema, type PostgresMigration, postgresMigrations } from './postgres-schema.ts'
import { readCommand, readLog, readStream } from './read-events.ts'
import { latestSnapshot, writeSnapshots } from './snapshots.ts'
import { writeAppends } from './write-appends.ts'

/**
 * Creates a store in PostgreSQL 12 or newer, shared by all nodes that use the same database and schema. It connects in
 * `open`. Throws INVALID_CONFIGURATION for an invalid option. Its methods throw the errors described in `SharedStore`.
 */
export function postgresStore(options: PostgresOptions): SharedStore {
  const store = createPostgresStore(options)
  return noteDroppedFields(store, findUnknownFields(options, postgresOptionFields, 'postgresStore()'))
}

/** Like `postgresStore`, with replaceable migrations. */
export function createPostgresStore(
  options: PostgresOptions,
  migrations: readonly PostgresMigration[] = postgresMigrations,
): SharedStore {
  const settings = checkPostgresOptions(options)
  const { location } = settings
  const schema = quoteSchema(settings.schema)
  const connections = createConnections(settings)
  const confirmations = createConfirmations(connections)
  let binding: StoreBinding | null = null
  let closing: Promise<void> | null = null

  function bound(): StoreBinding {
    if (closing !== null) throw new GlynError('SHUTTING_DOWN', `store ${location}: it is closed`)
    if (binding !== null) return binding
    throw new GlynError('EVENT_STORE_ERROR', `store ${location}: it is not open; call open() first`)
  }

  async function read<T>(action: (session: Session) => Promise<T>): Promise<T> {
    bound()
    return connections.run(action, { isRepeatable: true })
  }

  /** There is nothing to confirm when deliberately reading from a standby. */
  async function confirm(): Promise<void> {
    if (settings.needsPrimary) await confirmations.confirm()
  }

  return {
    location,
    async open(wanted) {
      const { scope, partitions } = wanted
      await openSchema(connections, {
        schemaName: settings.schema,
        binding: { scope, partitions },
        migrations,
      })
      binding = { scope, partitions }
    },
    // Claiming is idempotent, so it may be retried like a read.
    async cluster(claim) {
      const found = await read(session => clusterOf(session, { schema, claim: claim ?? null }))
      if (claim !== undefined) await confirm()
      return found
    },
    async append(appends, { isAtomic = false, signal } = {}) {
      checkAppends(appends, bound().partitions)
      signal?.throwIfAborted()
      if (appends.length === 0) return []
      // The caller does the batching. One call's appends share a statement, and the server groups the commits of
      // concurrent calls.
      const written = confirmations.watch(writeAppends(connections, { schema, appends, isAtomic }))
      return await untilAborted(written, signal)
    },
    readStream: (aggregate, range) => read(session => readStream(session, { schema, aggregate, ...range })),
    sequences: aggregates =>
      read(async session => (aggregates.length === 0 ? [] : readSequences(session, { schema, aggregates }))),
    async readCommand(aggregate, commandId) {
      const events = await read(session => readCommand(session, { schema, aggregate, commandId }))
      if (events.length > 0)
        await confirm().catch((error: unknown) => {
          throw toUnknownOutcome(error, location)
        })
      return events
    },
    readLog: (partition, range) => read(session => readLog(session, { schema, partition, ...range })),
    async heads() {
      const heads = await read(async session => {
        const rows = await session.query<{ partition: number; last: number }>(
          `select partition, last_idx as last, pg_is_in_recovery() as "isStandby" from ${schema}.partitions`,
        )
        return new Map(rows.filter(({ last }) => last > 0).map(({ partition, last }) => [partition, last]))
      })
      if (confirmations.isInDoubt()) await confirm()
      return heads
    },
    latestSnapshot: aggregate => read(session => latestSnapshot(session, { schema, aggregate })),
    // Writing snapshots is idempotent, so it may be retried like a read.
    writeSnapshots: snapshots => read(session => writeSnapshots(session, { schema, snapshots })),
    aggregates: ({ type = null, after, limit }) =>
      read(session =>
        session.query(
          `select f.aggregate_type as type, f.aggregate_id as id, (
             select e.sequence from ${schema}.events e
             where e.aggregate_type = f.aggregate_type and e.aggregate_id = f.aggregate_id
             order by e.sequence desc limit 1
           ) as sequence
           from ${schema}.events f
           where f.sequence = 1 ${type === null ? '' : 'and f.aggregate_type = $4'}
             and (f.aggregate_type, f.aggregate_id) > ($1, $2)
           order by f.aggregate_type, f.aggregate_id limit $3`,
          [after?.type ?? '', after?.id ?? '', limit, ...(type === null ? [] : [type])],
        ),
      ),
    statistics: () =>
      read(async session => {
        const [row] = await session.query<{ events: number; aggregates: number }>(
          `select sum(events)::bigint as events, sum(aggregates)::bigint as aggregates from ${schema}.partitions`,
        )
        return { events: row?.events ?? 0, aggregates: row?.aggregates ?? 0 }
      }),
    async close() {
      closing ??= connections.close()
      await closing
    },
  }
}
