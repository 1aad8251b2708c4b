// A shared store in a SQLite file: docs/operate/shared-stores.md#write-your-own-store explains it.
import { DatabaseSync } from 'node:sqlite'
import {
  type AggregateKey,
  type Append,
  type AppendResult,
  checkAppends,
  GlynError,
  type SharedSnapshot,
  type SharedStore,
  type StoreBinding,
  type StoredEvent,
} from 'glyn-node'

const tables = `
  create table if not exists binding (id integer primary key check (id = 1), scope text, partitions integer, cluster text);
  create table if not exists events (
    partition integer, "index" integer, "offset" integer, aggregateType text, aggregateId text, sequence integer,
    type text, version integer, data text, metadata text, commandId text, timeMs integer,
    primary key (partition, "index", "offset"),
    unique (aggregateType, aggregateId, sequence)
  );
  create unique index if not exists commands on events (aggregateType, aggregateId, commandId) where "offset" = 0;
  create table if not exists snapshots (
    type text, id text, sequence integer, state text, definition text, timeMs integer, primary key (type, id)
  );`

export function fileStore(path: string): SharedStore {
  let database: DatabaseSync | null = null
  let partitions = 0
  let isClosed = false

  function db(): DatabaseSync {
    if (isClosed) throw new GlynError('SHUTTING_DOWN', `store ${path}: it is closed`)
    if (database === null) throw new GlynError('EVENT_STORE_ERROR', `store ${path}: call open() first`)
    return database
  }

  // Rows of a statement whose columns bear the names of the port.
  async function all<Row>(sql: string, ...values: (string | number)[]): Promise<Row[]> {
    const rows = db()
      .prepare(sql)
      .all(...values)
    return rows.map(row => ({ ...row })) as Row[]
  }

  // Everything that `action` writes, or nothing. Nobody else writes meanwhile, in this process or another.
  function transaction<T>(action: (db: DatabaseSync) => T): T {
    const open = db()
    open.exec('begin immediate')
    try {
      const value = action(open)
      open.exec('commit')
      return value
    } catch (error) {
      open.exec('rollback')
      throw error
    }
  }

  function one(db: DatabaseSync, { partition, aggregate, ...append }: Append): AppendResult {
    const { type, id } = aggregate
    const events = eventsOf(db, aggregate, append.commandId)
    if (events.length > 0) return { type: 'duplicate', events }
    const last = db
      .prepare('select max(sequence) as sequence from events where aggregateType = ? and aggregateId = ?')
      .get(type, id)
    const sequence = Number(last?.['sequence'] ?? 0)
    if (sequence !== append.expectedSequence) return { type: 'conflict', sequence }
    const head = db.prepare('select max("index") as head from events where partition = ?').get(partition)
    const index = Number(head?.['head'] ?? 0) + 1
    const insert = db.prepare('insert into events values (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)')
    for (const [offset, event] of append.events.entries()) {
      insert.run(
        partition,
        index,
        offset,
        type,
        id,
        sequence + 1 + offset,
        event.type,
        event.version,
        event.data,
        append.metadata,
        append.commandId,
        append.timeMs,
      )
    }
    return { type: 'appended', index }
  }

  function eventsOf(db: DatabaseSync, { type, id }: AggregateKey, commandId: string): StoredEvent[] {
    const rows = db
      .prepare(
        'select * from events where aggregateType = ? and aggregateId = ? and commandId = ? order by sequence',
      )
      .all(type, id, commandId)
    return rows.map(row => ({ ...row })) as unknown as StoredEvent[]
  }

  return {
    location: path,
    async open(binding) {
      if (isClosed) db()
      database ??= new DatabaseSync(path, { timeout: 10_000 })
      const found = transaction(db => {
        db.exec(tables)
        db.prepare('insert or ignore into binding values (1, ?, ?, null)').run(
          binding.scope,
          binding.partitions,
        )
        return db.prepare('select scope, partitions from binding').get() as unknown as StoreBinding
      })
      if (found.scope !== binding.scope || found.partitions !== binding.partitions) {
        throw new GlynError('CLUSTER_MISMATCH', `store ${path}: it belongs to ${JSON.stringify(found)}`)
      }
      partitions = found.partitions
    },
    async cluster(claim) {
      return transaction(db => {
        db.prepare('update binding set cluster = coalesce(cluster, ?)').run(claim ?? null)
        return db.prepare('select cluster from binding').get()?.['cluster'] as string | null
      })
    },
    async append(appends, { isAtomic = false, signal } = {}) {
      db()
      checkAppends(appends, partitions) // names, texts and numbers that cannot be kept are refused
      signal?.throwIfAborted()
      return transaction(db =>
        appends.map(append => {
          const result = one(db, append)
          if (isAtomic && result.type !== 'appended') {
            const { type, id } = append.aggregate
            throw new GlynError(
              'TRANSACTION_ROLLED_BACK',
              `store ${path}: ${type}/${id} refused: ${result.type}`,
            )
          }
          return result
        }),
      )
    },
    readStream: ({ type, id }, { fromSequence, limit }) =>
      all<StoredEvent>(
        'select * from events where aggregateType = ? and aggregateId = ? and sequence >= ? order by sequence limit ?',
        type,
        id,
        fromSequence,
        limit,
      ),
    async sequences(aggregates) {
      const last = db().prepare(
        'select max(sequence) as sequence from events where aggregateType = ? and aggregateId = ?',
      )
      return aggregates.map(({ type, id }) => Number(last.get(type, id)?.['sequence'] ?? 0))
    },
    readCommand: async (aggregate, commandId) => eventsOf(db(), aggregate, commandId),
    async readLog(partition, { afterIndex, limit }) {
      const order = 'order by "index", "offset"'
      const rows = await all<StoredEvent>(
        `select * from events where partition = ? and "index" > ? ${order} limit ?`,
        partition,
        afterIndex,
        limit + 1,
      )
      if (rows.length <= limit) return rows
      // The last entry may be cut: it is left to the next call, unless it is the only one.
      const cut = rows.at(-1)?.index ?? 0
      const whole = rows.filter(row => row.index !== cut)
      if (whole.length > 0) return whole
      return all<StoredEvent>(
        `select * from events where partition = ? and "index" = ? ${order}`,
        partition,
        cut,
      )
    },
    async heads() {
      const rows = await all<{ partition: number; head: number }>(
        'select partition, max("index") as head from events group by partition',
      )
      return new Map(rows.map(({ partition, head }) => [partition, head]))
    },
    async latestSnapshot({ type, id }) {
      const [row] = await all<Omit<SharedSnapshot, 'aggregate'>>(
        'select sequence, state, definition, timeMs from snapshots where type = ? and id = ?',
        type,
        id,
      )
      return row && { aggregate: { type, id }, ...row }
    },
    async writeSnapshots(snapshots) {
      transaction(db => {
        for (const { aggregate, sequence, state, definition, timeMs } of snapshots) {
          db.prepare(
            `insert into snapshots values (?, ?, ?, ?, ?, ?) on conflict do update set sequence = excluded.sequence,
               state = excluded.state, definition = excluded.definition, timeMs = excluded.timeMs
             where excluded.sequence >= snapshots.sequence`,
          ).run(aggregate.type, aggregate.id, sequence, state, definition, timeMs)
        }
      })
    },
    aggregates: ({ type, after, limit }) =>
      all(
        `select aggregateType as type, aggregateId as id, max(sequence) as sequence from events
         where (aggregateType, aggregateId) > (?, ?) and (? = '' or aggregateType = ?)
         group by aggregateType, aggregateId order by aggregateType, aggregateId limit ?`,
        after?.type ?? '',
        after?.id ?? '',
        type ?? '',
        type ?? '',
        limit,
      ),
    async statistics() {
      const [found] = await all<{ events: number; aggregates: number }>(
        'select count(*) as events, count(distinct aggregateType || char(0) || aggregateId) as aggregates from events',
      )
      return found ?? { events: 0, aggregates: 0 }
    },
    async close() {
      if (!isClosed) database?.close()
      isClosed = true
    },
  }
}
