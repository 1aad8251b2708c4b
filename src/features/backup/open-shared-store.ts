// Reads the tables of a shared store in PostgreSQL or in a SQLite file. Every release up to 0.12.0 wrote format 1 of both.
import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { GlynError, messageOf } from '../../core/errors.ts'
import { parseStoreUrl } from '../../platform/open-store.ts'
import { openDatabase } from '../../store/open-database.ts'
import { createConnections } from '../../store/postgres/connections.ts'
import { checkPostgresOptions, quoteSchema } from '../../store/postgres/postgres-options.ts'
import { findStore } from '../../store/postgres/postgres-schema.ts'
import type { OldSharedStore } from './encode-shared-store.ts'

/** `PRAGMA application_id` of a shared file: 'glys' in ASCII. */
const applicationId = 0x676c7973

interface Tables {
  readonly location: string
  /** What differs between the two databases. */
  readonly sql: Readonly<Record<'prefix' | 'offset' | 'heads', string>>
  isSharedStore(): Promise<boolean>
  /** The statement has a `?` for each value. */
  select<Row>(sql: string, values?: readonly number[]): Promise<readonly Row[]>
  close(): Promise<void>
}

/** `source` is a URL or a path. Throws STORE_FORMAT if it holds something else, and the errors of the database. */
export async function withSharedStore<Result>(
  source: string,
  cwd: string,
  action: (
    store: OldSharedStore,
    binding: { readonly scope: string; readonly partitions: number },
  ) => Promise<Result>,
): Promise<Result> {
  const tables = source.includes('://') ? postgresTables(source) : sqliteTables(resolve(cwd, source))
  const { location, select, sql } = tables
  try {
    type Binding = { readonly scope: string; readonly partitions: number; readonly id: string | null }
    const [binding] = (await tables.isSharedStore())
      ? await select<Binding>(`select scope, partitions, cluster_id as id from ${sql.prefix}store`)
      : []
    if (binding === undefined)
      throw new GlynError(
        'STORE_FORMAT',
        `${location} holds no shared store. Name the file or the URL that the old nodes used, including its ?schema=`,
      )
    const store: OldSharedStore = {
      cluster: async () => binding.id,
      async heads() {
        const rows = await select<{ readonly partition: number; readonly head: number }>(sql.heads)
        return new Map(rows.map(({ partition, head }) => [partition, head]))
      },
      readLog: (partition, { afterIndex, limit }) =>
        select(
          `select partition, idx as "index", ${sql.offset} as "offset", aggregate_type as "aggregateType",
             aggregate_id as "aggregateId", sequence, type, version, data, metadata, command_id as "commandId", time_ms as "timeMs"
           from ${sql.prefix}events where partition = ? and idx > ? and idx <= ?
           order by idx, ${sql.offset}`,
          [partition, afterIndex, afterIndex + limit],
        ),
    }
    return await action(store, { scope: binding.scope, partitions: binding.partitions })
  } finally {
    await tables.close()
  }
}

function postgresTables(url: string): Tables {
  const settings = checkPostgresOptions(parseStoreUrl(url))
  const { location, schema: schemaName } = settings
  const connections = createConnections(settings)
  const prefix = `${quoteSchema(schemaName)}.`
  return {
    location,
    sql: {
      prefix,
      offset: 'event_offset',
      heads: `select partition, last_idx as head from ${prefix}partitions`,
    },
    async isSharedStore() {
      const found = await connections.run(session => findStore(session, { schemaName, location }), {
        isRepeatable: true,
      })
      return found?.mode === null
    },
    select(sql, values) {
      let count = 0
      const numbered = sql.replaceAll('?', () => `$${++count}`)
      return connections.run(session => session.query(numbered, values), { isRepeatable: true })
    },
    close: () => connections.abandon(),
  }
}

function sqliteTables(path: string): Tables {
  if (!existsSync(path)) throw new GlynError('INVALID_ARGUMENT', `${path} does not exist. Check the path`)
  function guarded<Result>(call: () => Result): Result {
    try {
      return call()
    } catch (cause) {
      throw new GlynError('STORE_FORMAT', `${path} cannot be read as a shared store: ${messageOf(cause)}`, {
        cause,
      })
    }
  }
  const database = guarded(() => openDatabase(path, { readonly: true }))
  const pragma = (name: string): unknown => guarded(() => database.pragma(name, { simple: true }))
  return {
    location: path,
    sql: { prefix: '', offset: '"offset"', heads: 'select partition, last_index as head from heads' },
    isSharedStore: async () => pragma('application_id') === applicationId && pragma('user_version') === 1,
    select: async <Row>(sql: string, values: readonly number[] = []) =>
      guarded(() => database.prepare<number[], Row>(sql).all(...values)),
    close: async () => void database.close(),
  }
}
