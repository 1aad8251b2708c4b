// The tables of a key database in PostgreSQL. They may share a schema with the log.
import { GlynError, isGlynError } from '../../../core/errors.ts'
import type { Connections } from '../../../store/postgres/connections.ts'
import { codeOf } from '../../../store/postgres/postgres-errors.ts'
import { quoteSchema } from '../../../store/postgres/postgres-options.ts'
import type { KeyDatabaseOwner } from './key-database.ts'

const format = 1

/** Every writer locks the only row of `key_store` before it takes a revision, so revisions ascend in commit order. */
const statementsOf = (schema: string): readonly string[] => [
  `create table ${schema}.key_store (
    id integer primary key check (id = 1),
    format integer not null,
    store_id text not null,
    cluster_id text not null
  )`,
  `create sequence ${schema}.key_revisions`,
  `create sequence ${schema}.key_polls`,
  `create table ${schema}.subject_keys (
    id text collate "C" primary key,
    subject text collate "C" not null,
    aggregate_type text not null,
    aggregate_id text not null,
    secret bytea,
    revision bigint not null unique
  )`,
  `create index on ${schema}.subject_keys (subject)`,
  `create table ${schema}.forgotten_subjects (
    subject text collate "C" primary key,
    revision bigint not null unique
  )`,
]

/** Returns undefined if the tables do not exist. Throws STORE_FORMAT for a newer format. */
export async function readOwner(
  connections: Connections,
  schemaName: string,
): Promise<KeyDatabaseOwner | undefined> {
  const [row] = await connections.run(
    async session => {
      const found = await session.query(
        `select 1 from pg_tables where schemaname = $1 and tablename = 'key_store'`,
        [schemaName],
      )
      if (found.length === 0) return []
      return await session.query<KeyDatabaseOwner & { readonly format: number }>(
        `select format, store_id as id, cluster_id as "clusterId" from ${quoteSchema(schemaName)}.key_store`,
      )
    },
    { isRepeatable: true },
  )
  if (row === undefined) return undefined
  if (row.format <= format) return { id: row.id, clusterId: row.clusterId }
  throw new GlynError(
    'STORE_FORMAT',
    `key store ${connections.location}: it has format ${row.format}; this version reads format ${format}. Use a newer glyn-node`,
  )
}

/** The codes for a schema, table or type that exists already. */
const nameConflicts = ['23505', '42P06', '42P07', '42710']

/** Returns the owner that has created the tables, which may be another node that started at the same time. */
export async function createTables(
  connections: Connections,
  schemaName: string,
  owner: KeyDatabaseOwner,
): Promise<KeyDatabaseOwner> {
  const schema = quoteSchema(schemaName)
  let conflict: unknown
  // The first conflict may be about the schema alone.
  for (let attempt = 1; attempt <= 3; attempt += 1) {
    const found = await readOwner(connections, schemaName)
    if (found !== undefined) return found
    try {
      await connections.run(session =>
        session.transaction(async () => {
          // A user who may use the schema does not need the privilege to create one.
          const known = await session.query('select 1 from pg_namespace where nspname = $1', [schemaName])
          if (known.length === 0) await session.query(`create schema ${schema}`)
          for (const statement of statementsOf(schema)) await session.query(statement)
          await session.query(`insert into ${schema}.key_store values (1, $1, $2, $3)`, [
            format,
            owner.id,
            owner.clusterId,
          ])
        }),
      )
      return owner
    } catch (error) {
      if (!isGlynError(error) || !nameConflicts.includes(codeOf(error.cause))) throw error
      conflict = error
    }
  }
  throw new GlynError(
    'STORE_FORMAT',
    `key store ${connections.location}: the schema ${schemaName} has tables of another program with the same names. Name another schema with ?schema=`,
    { cause: conflict },
  )
}
