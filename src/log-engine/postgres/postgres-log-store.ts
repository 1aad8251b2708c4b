// The LogStore in PostgreSQL. See README.md in this folder for what each statement relies on.
import { isGlynError } from '../../core/errors.ts'
import type { Log } from '../../core/log.ts'
import { type Connections, createConnections } from '../../store/postgres/connections.ts'
import { isUniqueViolation } from '../../store/postgres/postgres-errors.ts'
import { type PostgresSettings, quoteSchema } from '../../store/postgres/postgres-options.ts'
import { shareOfPool } from '../../store/postgres/share-of-pool.ts'
import type { ClusterRow, ConfirmedView, LogStore, NodeReport, PartitionRow } from '../log-store.ts'
import { noClusterError } from '../no-cluster-error.ts'
import { createDurableStatements, type DurableStatements, statementMarker } from './durable-statements.ts'
import { decodePage, entryValues, numberArray, readPagesSql } from './entry-rows.ts'
import { findObstacle } from './find-obstacle.ts'
import { convertFormat, settingsSql } from './log-format.ts'
import { checkLogSchema, openLogSchema } from './log-schema.ts'
import {
  logStatements,
  noteRow,
  type PartitionJson,
  type StatementName,
  type ViewColumns,
} from './log-statements.ts'
import { createSnapshotAge, isFunctionRefused, serverIdentitySql } from './server-facts.ts'
import { splitLargeEntries } from './split-entries.ts'

/** A heartbeat that hangs on a dead connection delays the next one, so it gets less time than other statements. */
const heartbeatTimeoutMsMax = 5000

/** Connects at the first call. */
export function createPostgresLogStore(settings: PostgresSettings, log: Log): LogStore {
  const { location, schema: schemaName } = settings
  const schema = quoteSchema(schemaName)
  const { poolSize, connectTimeoutMs: waitMsMax } = settings
  const pool = createConnections(settings)
  // A node has one commit in flight, and the other statements leave it a connection.
  const connections = shareOfPool(pool, { size: poolSize - 1, waitMsMax })
  // All partitions may save their notes at once, which must not delay reads and takeovers.
  const noteConnections = shareOfPool(connections, { size: poolSize - 2, waitMsMax })
  // Heartbeats have a connection of their own, so that they never wait behind commits and reads.
  const heartbeatConnection = createConnections({
    ...settings,
    poolSize: 1,
    statementTimeoutMs: Math.min(settings.statementTimeoutMs, heartbeatTimeoutMsMax),
  })
  const statements = createDurableStatements(connections, { schemaName, log })
  const separate: Partial<Record<StatementName, DurableStatements>> = {
    heartbeat: createDurableStatements(heartbeatConnection, { schemaName, log }),
    commit: createDurableStatements(pool, { schemaName, log }),
    saveNote: createDurableStatements(noteConnections, { schemaName, log }),
  }
  const readPages = readPagesSql(schema)
  const snapshotAge = createSnapshotAge()
  /** Undefined until the first write, because the statements depend on the role's privileges. */
  let sql: ReturnType<typeof logStatements> | undefined

  async function write<Row>(name: StatementName, values: readonly unknown[]): Promise<Row> {
    sql ??= await prepare(connections)
    return await (separate[name] ?? statements).write<Row>(sql[name], values)
  }

  const prepare = async (on: Connections): Promise<NonNullable<typeof sql>> =>
    logStatements(schema, await serverIdentitySql(on))

  async function heartbeat(values: readonly unknown[]): Promise<ConfirmedView> {
    try {
      return await view('heartbeat', values)
    } catch (error) {
      // The server may have stopped revealing its identity. The next heartbeat then does without it.
      if (isFunctionRefused(error)) sql = await prepare(heartbeatConnection)
      throw error
    }
  }

  const select = <Row>(text: string, values: readonly unknown[] = []): Promise<readonly Row[]> =>
    connections.run(session => session.query<Row>(text, values), { isRepeatable: true })

  async function readCluster(): Promise<ClusterRow | undefined> {
    const [row] = await select<ClusterRow>(
      `select ${settingsSql} as settings, halt, key_store as "keyStore" from ${schema}.cluster where id = 1`,
    )
    return row
  }

  async function view(name: 'confirm' | 'heartbeat', values: readonly unknown[]): Promise<ConfirmedView> {
    const asksForSnapshot = snapshotAge.isDue()
    const columns = await write<ViewColumns>(name, [asksForSnapshot, ...values])
    const { clusterId, halt, partitions, nodes } = columns
    if (clusterId === null) throw noClusterError(location)
    if (asksForSnapshot) snapshotAge.update(columns.oldestSnapshot)
    return {
      clusterId,
      halt,
      server: { recorded: columns.recordedServer, current: columns.currentServer },
      oldestSnapshotMs: snapshotAge.ageMs(),
      partitions: (partitions ?? []).map(toPartitionRow),
      nodes: (nodes ?? []).map(([id, counter, text]) => ({
        id,
        counter,
        report: JSON.parse(text) as NodeReport,
      })),
    }
  }

  return {
    location,
    cluster: async () => ((await checkLogSchema(connections, schemaName)) ? await readCluster() : undefined),
    async form(clusterSettings, first) {
      await openLogSchema(connections, schemaName)
      const logs = Array.from({ length: clusterSettings.partitions + 1 }, (_, partition) => ({
        partition,
        entries: [first],
      }))
      await write('form', [...entryValues(logs), JSON.stringify(clusterSettings)]).catch((error: unknown) => {
        throw isGlynError(error) && isUniqueViolation(error.cause) ? noClusterError(location) : error
      })
      // This needs a separate statement, because one that waited for the winner does not see the winner's row.
      const row = await readCluster()
      if (row === undefined) throw noClusterError(location)
      return row
    },
    confirm: () => view('confirm', []),
    heartbeat: (clusterId, id, report) => heartbeat([clusterId, id, JSON.stringify(report)]),
    async deleteNodes(ids) {
      await write('deleteNodes', [ids])
    },
    async commit(leader, appends) {
      const { advanced } = await write<{ advanced: readonly number[] | null }>('commit', [
        ...entryValues(appends),
        leader,
        numberArray(appends.map(({ partition }) => partition)),
        numberArray(appends.map(({ term }) => term)),
        numberArray(appends.map(({ after }) => after.index)),
        Buffer.concat(appends.map(({ after }) => after.hash)),
      ])
      return new Set(advanced)
    },
    async assign({ clusterId, partition, term, leader }) {
      const { isAssigned } = await write<{ isAssigned: boolean }>('assign', [
        clusterId,
        partition,
        term,
        leader,
      ])
      if (!isAssigned) return undefined
      // A statement that has waited for a commit's lock does not see that commit's entries, so this takes a second one.
      const { assigned } = await write<{ assigned: PartitionJson | null }>('confirmEnd', [
        partition,
        term + 1,
        leader,
      ])
      return assigned === null ? undefined : toPartitionRow(assigned)
    },
    async read(ranges, bytesMax) {
      const pages = await select<{ partition: number; page: string | null }>(readPages, [
        numberArray(ranges.map(({ partition }) => partition)),
        numberArray(ranges.map(({ after }) => after)),
        numberArray(ranges.map(({ through }) => through)),
        Math.min(Math.ceil(bytesMax), Number.MAX_SAFE_INTEGER),
        numberArray(ranges.map(({ confirmed }) => confirmed?.index ?? 0)),
        ranges.map(({ confirmed }) => (confirmed === undefined ? null : Buffer.from(confirmed.hash))),
      ])
      // The server lacks confirmed entries. If it is a replaced primary, it would keep answering on the old connections.
      if (pages.length < ranges.length) connections.reconnect()
      return new Map(pages.map(({ partition, page }) => [partition, decodePage(page)]))
    },
    saveNote: async ({ partition, term, leader }, note) =>
      (await write<{ isSaved: boolean }>('saveNote', [partition, term, leader, note])).isSaved,
    async note(partition) {
      const [row] = await select<{ note: string | null }>(
        `select note, pg_is_in_recovery() as "isStandby" from ${schema}.partitions
         where partition = ${noteRow}`,
        [partition],
      )
      return row?.note ?? null
    },
    async removeEntries(partition, removed) {
      await write('removeEntries', [
        partition,
        numberArray(removed.map(({ index }) => index)),
        removed.map(({ hash }) => Buffer.from(hash)),
        removed.map(({ payload }) => Buffer.from(payload)),
      ])
    },
    async halt(clusterId, reason) {
      await write('halt', [clusterId, reason])
    },
    async confirmServer(server) {
      await write('confirmServer', [server])
    },
    async bindKeyStore(id) {
      const { keyStore } = await write<{ keyStore: string | null }>('bindKeyStore', [id])
      if (keyStore === null) throw noClusterError(location)
      return keyStore
    },
    async convert(clusterId, uncached) {
      await connections.run(session => session.transaction(() => convertFormat(session, schema, clusterId)), {
        isRepeatable: true,
      })
      for (const range of uncached) await splitLargeEntries({ connections, schema, log }, range)
    },
    findObstacle: () => connections.run(session => findObstacle(session, statementMarker(schemaName))),
    async close() {
      await Promise.all([pool.abandon(), heartbeatConnection.abandon()])
    },
  }
}

const toPartitionRow = ([partition, term, leader, index, hash]: PartitionJson): PartitionRow => ({
  partition,
  term,
  leader,
  end: { index, hash: new Uint8Array(Buffer.from(hash, 'hex')) },
})
