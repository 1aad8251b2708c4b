// The schema of a PostgreSQL store, as an ordered list of migrations.
import { GlynError } from '../../core/errors.ts'
import type { StoreBinding } from '../shared-store.ts'
import type { Connections, Session } from './connections.ts'
import { codeOf, isNameConflict } from './postgres-errors.ts'
import { quoteSchema } from './postgres-options.ts'

export interface PostgresMigration {
  /** The format after this migration, stored in `store.format`. Versions ascend from 1. */
  readonly version: number
  /** `schema` is a quoted identifier. */
  readonly statements: (schema: string) => readonly string[]
}

/**
 * `events` has one row per event. An append updates its partition's row in `partitions`, which locks the row until the
 * commit, so indexes become visible in order and without gaps. The constraints fence off a second leader: sequences and
 * command ids are unique within an aggregate.
 */
const firstFormat = (schema: string): readonly string[] => [
  `create table ${schema}.store (
    id integer primary key check (id = 1),
    format integer not null,
    scope text not null,
    partitions integer not null,
    cluster_id text
  )`,
  `create table ${schema}.partitions (
    partition integer primary key,
    last_idx bigint not null,
    events bigint not null,
    aggregates bigint not null
  ) with (fillfactor = 20)`,
  `create table ${schema}.events (
    partition integer not null,
    idx bigint not null,
    event_offset integer not null,
    aggregate_type text collate "C" not null,
    aggregate_id text collate "C" not null,
    sequence bigint not null check (sequence >= 1),
    type text not null,
    version integer not null,
    data text not null,
    metadata text not null,
    command_id text collate "C" not null,
    time_ms bigint not null,
    primary key (partition, idx, event_offset),
    constraint events_by_aggregate unique (aggregate_type, aggregate_id, sequence)
  )`,
  `create unique index events_by_command on ${schema}.events (aggregate_type, aggregate_id, command_id) where event_offset = 0`,
  `create unique index events_first on ${schema}.events (aggregate_type, aggregate_id) where sequence = 1`,
  `create table ${schema}.snapshots (
    aggregate_type text collate "C" not null,
    aggregate_id text collate "C" not null,
    sequence bigint not null,
    state text not null,
    definition text not null,
    time_ms bigint not null,
    primary key (aggregate_type, aggregate_id)
  )`,
  `create view ${schema}.history as
    select aggregate_type, aggregate_id, sequence, type, version, data, metadata, command_id,
      to_timestamp(time_ms / 1000.0) as time, partition, idx, event_offset
    from ${schema}.events`,
]

export const postgresMigrations: readonly PostgresMigration[] = [{ version: 1, statements: firstFormat }]

interface Found extends StoreBinding {
  readonly format: number
  /** Only the tables of the log have this column. */
  readonly mode: string | null
}

/** How often a node may lose the race when many open the store at once. */
const racesMax = 20

/**
 * Creates the tables or migrates them to the newest format, and writes nothing if they are current. Throws STORE_FORMAT
 * for a log, a newer format or another program's tables, and CLUSTER_MISMATCH for a different binding.
 */
export async function openSchema(
  connections: Connections,
  options: {
    readonly schemaName: string
    readonly binding: StoreBinding
    readonly migrations: readonly PostgresMigration[]
  },
): Promise<void> {
  const { location } = connections
  const { schemaName, binding, migrations } = options
  const schema = quoteSchema(schemaName)
  const where = { schemaName, location }
  const newest = migrations.at(-1)?.version ?? 0
  for (let race = 1; ; race += 1) {
    const found = await connections.run(session => findStore(session, where), { isRepeatable: true })
    if (found !== null) checkFound(found)
    if (found?.format === newest) return
    try {
      await connections.run(session =>
        session.transaction(() => (found === null ? create(session) : upgrade(session))),
      )
    } catch (error) {
      const isRace = isNameConflict(error)
      if (!isRace || race >= racesMax) {
        if (isRace && found === null) throw occupiedError(where, error)
        throw error
      }
      if (found === null && race > 3 && (await hasTables(connections, schemaName)))
        throw occupiedError(where, error)
    }
  }

  async function create(session: Session): Promise<void> {
    const [known] = await session.query('select 1 as known from pg_namespace where nspname = $1', [
      schemaName,
    ])
    // A user who may use the schema does not need the privilege to create one.
    if (known === undefined) await session.query(`create schema ${schema}`)
    for (const step of migrations) {
      for (const statement of step.statements(schema)) await session.query(statement)
    }
    await session.query(
      `insert into ${schema}.partitions (partition, last_idx, events, aggregates)
       select partition, 0, 0, 0 from unnest($1::integer[]) as partition`,
      [Array.from({ length: binding.partitions }, (_, number) => number + 1)],
    )
    await session.query(
      `insert into ${schema}.store (id, format, scope, partitions) values (1, $1, $2, $3)`,
      [newest, binding.scope, binding.partitions],
    )
  }

  async function upgrade(session: Session): Promise<void> {
    const [row] = await session.query<Found>(
      `select format, scope, partitions from ${schema}.store where id = 1 for update`,
    )
    // Another node may have migrated first.
    for (const step of migrations) {
      if (row === undefined || step.version <= row.format) continue
      for (const statement of step.statements(schema)) await session.query(statement)
      await session.query(`update ${schema}.store set format = $1 where id = 1`, [step.version])
    }
  }

  function checkFound(found: Found): void {
    if (found.mode === 'log') {
      throw new GlynError(
        'STORE_FORMAT',
        `store ${location}: the schema ${schemaName} holds a log, not a shared store. Start a node on it with mode=log in the URL (in a program, use postgresLog), or name another schema`,
      )
    }
    if (found.format > newest) {
      throw new GlynError(
        'STORE_FORMAT',
        `store ${location}: it has format ${found.format}; this version reads formats 1 to ${newest}. Use a newer glyn-node`,
        { details: { found: found.format, newest } },
      )
    }
    if (found.scope === binding.scope && found.partitions === binding.partitions) return
    throw new GlynError(
      'CLUSTER_MISMATCH',
      `store ${location}: it belongs to scope ${found.scope} with ${found.partitions} partitions, not to scope ${binding.scope} with ${binding.partitions}; another scope needs another schema`,
      { details: { found: { scope: found.scope, partitions: found.partitions }, wanted: binding } },
    )
  }
}

interface SchemaLocation {
  readonly schemaName: string
  readonly location: string
}

export const occupiedError = ({ schemaName, location }: SchemaLocation, cause: unknown): GlynError =>
  new GlynError(
    'STORE_FORMAT',
    `store ${location}: the schema ${schemaName} has tables of another program, or from an interrupted setup; use an empty schema`,
    { cause },
  )

/** Reads the row that says what a schema holds, in either mode. Returns null if the schema has none. */
export async function findStore(session: Session, where: SchemaLocation): Promise<Found | null> {
  const { schemaName } = where
  const [environment] = await session.query<{ encoding: string; known: boolean }>(
    `select current_setting('server_encoding') as encoding,
       exists (select 1 from pg_tables where schemaname = $1 and tablename = 'store') as known`,
    [schemaName],
  )
  if (environment !== undefined && !/^utf-?8$/i.test(environment.encoding)) {
    throw new GlynError(
      'INVALID_CONFIGURATION',
      `postgres store: the database has the encoding ${environment.encoding}, which cannot store every character; allowed: UTF8 (createdb --encoding=UTF8 --template=template0)`,
    )
  }
  if (environment?.known !== true) return null
  const [found] = await session
    .query<Found>(
      `select format, scope, partitions, to_json(s) ->> 'mode' as mode from ${quoteSchema(schemaName)}.store s where id = 1`,
    )
    .catch((error: unknown) => {
      // A table with this name exists but has other columns.
      throw codeOf(error) === '42703' ? occupiedError(where, error) : error
    })
  return found ?? null
}

async function hasTables(connections: Connections, schemaName: string): Promise<boolean> {
  return connections.run(
    async session =>
      (await findStore(session, { schemaName, location: connections.location })) === null &&
      (await session.query('select 1 as one from pg_tables where schemaname = $1 limit 1', [schemaName]))
        .length > 0,
    { isRepeatable: true },
  )
}
