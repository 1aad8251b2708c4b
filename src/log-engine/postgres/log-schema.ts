// The tables of the log, and the checks that a schema and its role can hold them.
import { GlynError, isGlynError } from '../../core/errors.ts'
import type { Connections, Session } from '../../store/postgres/connections.ts'
import { codeOf, isNameConflict } from '../../store/postgres/postgres-errors.ts'
import { quoteSchema } from '../../store/postgres/postgres-options.ts'
import { findStore, occupiedError } from '../../store/postgres/postgres-schema.ts'
import { sharedStoreRefusal } from '../../store/shared-store-refusal.ts'
import { confirmsWhatItRead } from './durable-statements.ts'
import { logFormat } from './log-format.ts'

const tablesOf = (schema: string): readonly string[] => [
  // `scope` and `partitions` stay null. Older releases select them, and would otherwise report foreign tables.
  `create table ${schema}.store (
    id integer primary key check (id = 1),
    format integer not null,
    mode text not null,
    scope text,
    partitions integer
  )`,
  `create table ${schema}.cluster (
    id integer primary key check (id = 1),
    settings json not null,
    halt text,
    server text,
    key_store text
  )`,
  // These rows change all the time. Free space lets each update stay on its page, without a new index entry.
  `create table ${schema}.partitions (
    partition integer primary key,
    term bigint not null,
    leader text,
    last_idx bigint not null,
    last_hash bytea not null,
    note text
  ) with (fillfactor = 20)`,
  `create table ${schema}.nodes (
    id text collate "C" primary key,
    counter bigint not null,
    report text not null
  ) with (fillfactor = 20)`,
  // Nodes read only `payload`. The last three columns are a readable copy of a command, for the view.
  `create table ${schema}.log (
    idx bigint not null,
    term bigint not null,
    partition integer not null,
    kind smallint not null,
    hash bytea not null,
    payload bytea not null,
    aggregate_type text collate "C",
    aggregate_id text collate "C",
    record text,
    primary key (partition, idx)
  )`,
  `create index log_by_aggregate on ${schema}.log (aggregate_type, aggregate_id) where aggregate_id is not null`,
  // Data and metadata are text, because jsonb refuses the character U+0000.
  `create view ${schema}.history as
    select l.aggregate_type, l.aggregate_id, (r.record ->> 1)::bigint + e.number - 1 as sequence,
      e.event ->> 0 as type, (e.event ->> 1)::integer as version, e.event ->> 2 as data,
      r.record ->> 3 as metadata, r.record ->> 0 as command_id,
      to_timestamp((r.record ->> 2)::bigint / 1000.0) as time,
      l.partition, l.idx, (e.number - 1)::integer as event_offset
    from ${schema}.log l,
      lateral (select l.record::json as record) r,
      lateral json_array_elements(r.record -> 4) with ordinality as e (event, number)
    where l.aggregate_id is not null`,
  `insert into ${schema}.store (id, format, mode) values (1, ${logFormat}, 'log')`,
]

/** What a node does with each table. */
const neededPrivileges: Readonly<Record<string, readonly string[]>> = {
  cluster: ['select', 'insert', 'update'],
  partitions: ['select', 'insert', 'update'],
  log: ['select', 'insert', 'update'],
  nodes: ['select', 'insert', 'update', 'delete'],
}

/**
 * Returns whether the schema has the tables of the log, and changes nothing. Throws STORE_FORMAT for a shared store, a
 * newer format or foreign tables, and STORE_READ_ONLY if a node could not write.
 */
export async function checkLogSchema(connections: Connections, schemaName: string): Promise<boolean> {
  const { location } = connections
  async function check(session: Session): Promise<boolean> {
    const found = await findStore(session, { schemaName, location })
    if (found !== null && found.mode !== 'log')
      throw sharedStoreRefusal(`store ${location}: the schema ${schemaName} holds`, '<the same URL>')
    if (found !== null && found.format > logFormat) {
      throw new GlynError(
        'STORE_FORMAT',
        `store ${location}: it has format ${found.format}; this version reads format ${logFormat}. Use a newer glyn-node`,
        { details: { found: found.format, newest: logFormat } },
      )
    }
    await checkWritable(session, location)
    // This checks the privilege for the function, without calling it.
    await session.query(`select ${confirmsWhatItRead} limit 0`)
    if (found !== null) await checkPrivileges(session, { schemaName, location })
    return found !== null
  }
  return await connections.run(check, { isRepeatable: true })
}

/** Creates the tables unless they exist. Several nodes may call it at once. It throws like {@link checkLogSchema}. */
export async function openLogSchema(connections: Connections, schemaName: string): Promise<void> {
  if (await checkLogSchema(connections, schemaName)) return
  const schema = quoteSchema(schemaName)
  async function create(session: Session): Promise<void> {
    const [known] = await session.query('select from pg_namespace where nspname = $1', [schemaName])
    // A role that may use the schema does not need the privilege to create one.
    if (known === undefined) await session.query(`create schema ${schema}`)
    for (const statement of tablesOf(schema)) await session.query(statement)
  }
  // The first conflict may be about the schema alone, which another program has just created.
  for (const isLast of [false, true]) {
    try {
      return await connections.run(session => session.transaction(() => create(session)))
    } catch (error) {
      if (isGlynError(error) && codeOf(error.cause) === '42501') throw cannotCreate(error)
      if (!isNameConflict(error)) throw error
      // A conflict is reported only after its winner has committed, so the winner's tables are visible now.
      if (await checkLogSchema(connections, schemaName)) return
      if (isLast) throw occupiedError({ schemaName, location: connections.location }, error)
    }
  }

  function cannotCreate(cause: GlynError): GlynError {
    return new GlynError(
      'STORE_READ_ONLY',
      `store ${connections.location}: the role may not create the tables. Let an administrator run: create schema ${schema} authorization <role>; or, if the schema exists: grant usage, create on schema ${schema} to <role>`,
      { cause, details: cause.details },
    )
  }
}

async function checkWritable(session: Session, location: string): Promise<void> {
  const [server] = await session.query<{ isReadOnly: boolean }>(
    `select current_setting('transaction_read_only') = 'on' as "isReadOnly", pg_is_in_recovery() as "isStandby"`,
  )
  if (server?.isReadOnly !== true) return
  throw new GlynError(
    'STORE_READ_ONLY',
    `store ${location}: the database is read-only, because default_transaction_read_only is on. Turn that setting off for this role, or name a writable server`,
    { fault: 'database' },
  )
}

/** Without this check, a node would start and fail only at its first write to the table. */
async function checkPrivileges(
  session: Session,
  { schemaName, location }: { readonly schemaName: string; readonly location: string },
): Promise<void> {
  const schema = quoteSchema(schemaName)
  const needed = Object.entries(neededPrivileges).flatMap(([table, privileges]) =>
    privileges.map(privilege => ({ table: `${schema}.${table}`, privilege })),
  )
  const missing = await session.query<{ what: string; role: string }>(
    `select privilege || ' on ' || name::regclass as what, quote_ident(current_user) as role
     from unnest($1::text[], $2::text[]) as needed (name, privilege) where not has_table_privilege(name, privilege)`,
    [needed.map(({ table }) => table), needed.map(({ privilege }) => privilege)],
  )
  const role = missing[0]?.role
  if (role === undefined) return
  throw new GlynError(
    'STORE_READ_ONLY',
    `store ${location}: the role ${role} lacks ${missing.map(({ what }) => what).join(', ')}. Let the owner run: grant select, insert, update, delete on all tables in schema ${schema} to ${role}`,
    { fault: 'database' },
  )
}
