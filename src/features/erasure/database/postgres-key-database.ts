// A key database in PostgreSQL. Keys travel only as parameters, so they appear in no statement text.
import { GlynError } from '../../../core/errors.ts'
import { type KnownKeys, type SubjectKey, subjectsToForget } from '../../../store/key-store.ts'
import { createConfirmations } from '../../../store/postgres/confirmations.ts'
import { createConnections, type Session } from '../../../store/postgres/connections.ts'
import { idleInTransactionMs } from '../../../store/postgres/open-pool.ts'
import {
  checkPostgresOptions,
  type PostgresOptions,
  quoteSchema,
} from '../../../store/postgres/postgres-options.ts'
import { realTimers, repeat } from '../../../time/waiting.ts'
import { type JoinedKeys, type KeyChanges, type KeyDatabase, ownedByOther } from './key-database.ts'
import { createParameterLogging } from './parameter-logging.ts'
import { createTables, readOwner } from './postgres-key-schema.ts'

/** One connection writes, and the other polls and ends frozen sessions. */
const defaults = { poolSize: 2, statementTimeoutMs: 10_000 }

interface ChangeRow {
  readonly clusterId: string
  readonly epoch: string
  /** Null in the only row of an empty page. */
  readonly revision: number | null
  readonly subject: string
  /** Null for an erasure. */
  readonly id: string | null
  readonly type: string
  readonly aggregateId: string
  readonly secret: Buffer | null
}

/** Connects at the first call. Throws INVALID_CONFIGURATION for an invalid option. */
export function createPostgresKeyDatabase(options: PostgresOptions): KeyDatabase {
  const settings = checkPostgresOptions(options, defaults)
  const { location } = settings
  const schema = quoteSchema(settings.schema)
  const connections = createConnections({
    ...settings,
    poolSize: Math.max(settings.poolSize, defaults.poolSize),
  })
  const confirmations = createConfirmations(connections)
  const logging = createParameterLogging()
  const repeatable = { isRepeatable: true }

  function checkOwner<Row extends { readonly clusterId: string }>(
    row: Row | undefined,
    clusterId: string,
  ): Row {
    if (row === undefined)
      throw new GlynError('STORE_CORRUPT', `key store ${location}: the table key_store is empty. Restore it`)
    if (row.clusterId !== clusterId) throw ownedByOther(location, row.clusterId, clusterId)
    return row
  }

  /** A client that freezes in the middle of a statement keeps its locks, and no timeout of the server ends it. */
  async function endFrozenWriters(): Promise<void> {
    await connections.run(session =>
      session.query(
        `select pg_terminate_backend(pid) from pg_locks join pg_stat_activity using (pid)
         where relation = '${schema}.key_store'::regclass and datname = current_database() and mode <> 'AccessShareLock'
           and usename = current_user and wait_event = 'ClientRead'
           and state_change < clock_timestamp() - interval '${idleInTransactionMs} milliseconds'`,
      ),
    )
  }

  /** Runs a transaction that locks the row of `key_store`. */
  async function write<Result>(action: (session: Session) => Promise<Result>): Promise<Result> {
    // If this fails, the blocked write reports its own timeout.
    const stop = repeat(realTimers, idleInTransactionMs / 2, () => endFrozenWriters().catch(() => {}))
    try {
      const written = connections.run(async session => {
        await logging.refresh(session)
        return await session.transaction(() => logging.hide(session).then(() => action(session)))
      }, repeatable)
      return await confirmations.watch(written)
    } finally {
      stop()
    }
  }

  /**
   * Logical replication copies rows, but not sequences. A revision below the newest would collide with a row, or be
   * skipped by the nodes that poll. The sequence is moved instead of replaced, because release 0.6.0 uses it too.
   */
  const advanceRevisionsText = `
    select case when nextval('${schema}.key_revisions') < newest then setval('${schema}.key_revisions', newest) end
    from greatest(
      (select max(revision) from ${schema}.subject_keys), (select max(revision) from ${schema}.forgotten_subjects)
    ) as newest`

  async function forget(session: Session, subjects: readonly string[]): Promise<number> {
    const added = await session.query(
      `with destroyed as (
         update ${schema}.subject_keys set secret = null where subject = any($1::text[]) and secret is not null)
       insert into ${schema}.forgotten_subjects
       select subject, nextval('${schema}.key_revisions') from unnest($1::text[]) as subject
       on conflict do nothing returning 1`,
      [subjects],
    )
    return added.length
  }

  /** A key that arrives destroyed while it is live here was declared lost, and moves to the subject of lost keys. */
  async function put(session: Session, keys: readonly SubjectKey[]): Promise<number> {
    const added = await session.query(
      `insert into ${schema}.subject_keys as stored
       select *, nextval('${schema}.key_revisions') from unnest($1::text[], $2::text[], $3::text[], $4::text[], $5::bytea[])
       on conflict (id) do update set subject = excluded.subject, secret = null, revision = excluded.revision
         where excluded.secret is null and stored.secret is not null
       returning 1`,
      [
        keys.map(({ id }) => id),
        keys.map(({ subject }) => subject),
        keys.map(({ aggregate }) => aggregate.type),
        keys.map(({ aggregate }) => aggregate.id),
        keys.map(({ key }) => (key === null ? null : Buffer.from(key))),
      ],
    )
    return added.length
  }

  async function join(session: Session, clusterId: string, known: KnownKeys): Promise<JoinedKeys> {
    // An update makes the commit wait for the standbys even if nothing is new. Later statements see all earlier writers.
    const [owner] = await session.query<{ clusterId: string }>(
      `update ${schema}.key_store set id = 1 where id = 1 returning cluster_id as "clusterId"`,
    )
    checkOwner(owner, clusterId)
    await session.query(advanceRevisionsText)
    const erased = subjectsToForget(known)
    const addedErasures = erased.length === 0 ? 0 : await forget(session, erased)
    const rows = await session.query<{ subject: string }>(
      `select subject from ${schema}.forgotten_subjects where subject = any($1::text[])`,
      [[...erased, ...known.keys.map(({ subject }) => subject)]],
    )
    const forgotten = new Set(rows.map(({ subject }) => subject))
    const keys = new Map(
      known.keys.map(key => [key.id, forgotten.has(key.subject) ? { ...key, key: null } : key]),
    )
    const addedKeys = keys.size === 0 ? 0 : await put(session, [...keys.values()])
    return { forgotten: [...forgotten], added: addedErasures + addedKeys }
  }

  /** A restore from a dump recreates the table, and every other restore starts a server. */
  const changesText = `
    select cluster_id as "clusterId", extract(epoch from pg_postmaster_start_time()) || '/' || owner.tableoid as epoch,
      page.*, (select nextval('${schema}.key_polls')) as polls, pg_is_in_recovery() as "isStandby"
    from ${schema}.key_store owner left join (
      (select revision, subject, id, aggregate_type as type, aggregate_id as "aggregateId", secret
       from ${schema}.subject_keys where revision > $1 order by revision limit $2)
      union all
      (select revision, subject, null, null, null, null
       from ${schema}.forgotten_subjects where revision > $1 order by revision limit $2)
      order by revision limit $2
    ) page on true
    where owner.id = 1 order by revision`

  async function changes(clusterId: string, after: number, limit: number): Promise<KeyChanges> {
    const found = await connections.run(
      session => logging.refresh(session).then(() => session.query<ChangeRow>(changesText, [after, limit])),
      repeatable,
    )
    const { epoch } = checkOwner(found[0], clusterId)
    const rows = found.filter(({ revision }) => revision !== null)
    // A row can be visible before the standbys have it.
    if (rows.length > 0) await confirmations.confirm()
    return {
      keys: rows.flatMap(({ id, subject, type, aggregateId, secret }) =>
        id === null
          ? []
          : [{ id, subject, aggregate: { type, id: aggregateId }, key: secret && new Uint8Array(secret) }],
      ),
      forgotten: rows.flatMap(({ id, subject }) => (id === null ? [subject] : [])),
      revision: rows.at(-1)?.revision ?? after,
      hasMore: rows.length === limit,
      epoch,
      exposure: logging.exposure(),
    }
  }

  return {
    location,
    owner: () => readOwner(connections, settings.schema),
    create: owner => createTables(connections, settings.schema, owner),
    async transfer(clusterId) {
      await write(session =>
        session.query(`update ${schema}.key_store set cluster_id = $1 where id = 1`, [clusterId]),
      )
    },
    join: (clusterId, known) => write(session => join(session, clusterId, known)),
    changes: (clusterId, { after, limit }) => changes(clusterId, after, limit),
    async polls() {
      const [row] = await connections.run(
        session =>
          session.query<{ polls: number }>(
            `select case when is_called then last_value else 0 end as polls from ${schema}.key_polls`,
          ),
        repeatable,
      )
      return row?.polls ?? 0
    },
    close: () => connections.close(),
  }
}
