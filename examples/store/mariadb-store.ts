// A complete store in MariaDB. It refuses a server that lacks the settings in `checkServer`.
import type { Socket } from 'node:net'
import type { Row, RowChange, Store } from 'glyn-node'
import { createPool, format, type PoolConnection, type RowDataPacket } from 'mysql2/promise'

// Unlike ascii_bin, this collation does not ignore trailing spaces. Nodes also work with a table that has ascii_bin.
const createTable = `create table if not exists glyn (
  id varchar(255) character set ascii collate ascii_nopad_bin primary key,
  value longtext character set utf8mb4 not null) engine = InnoDB`

// The timeouts take the locks from a frozen node. Read committed locks no gaps between rows. The driver escapes values
// with backslashes, so the session must not inherit the server's sql_mode.
const setSession = `set idle_transaction_timeout = 2, innodb_lock_wait_timeout = 5, tx_isolation = 'READ-COMMITTED',
  autocommit = 1, sql_mode = 'STRICT_ALL_TABLES,NO_ENGINE_SUBSTITUTION'`

// Without a binary log, InnoDB shows a commit to other sessions before it is on disk. Every commit flushes all earlier
// ones, so a read then ends with a commit of its own. Several rows keep the sessions from waiting for each other.
const createFlushTable =
  'create table if not exists glyn_flush (id int primary key, flushes bigint not null) engine = InnoDB'
const flush =
  'insert into glyn_flush values (connection_id() % 1000, 1) on duplicate key update flushes = flushes + 1'

/** Returns whether reads must flush. Throws if the server could lose a commit, or refuse a large write. */
async function checkServer(connection: PoolConnection): Promise<boolean> {
  const [[row]] = await connection.query<RowDataPacket[]>(`select
    @@log_bin and @@sql_log_bin as hasBinaryLog,
    @@sync_binlog = 1 or not @@log_bin as 'sync_binlog=1',
    @@innodb_flush_log_at_trx_commit in (1, 3) as 'innodb_flush_log_at_trx_commit=1',
    @@max_allowed_packet >= 32 * 1024 * 1024 as 'max_allowed_packet=32M'`)
  const { hasBinaryLog, ...settings }: Record<string, unknown> = { ...row }
  const missing = Object.entries(settings).flatMap(([name, isSet]) => (Number(isSet) === 1 ? [] : name))
  if (missing.length > 0)
    throw new Error(`the server's settings are unsafe. Start it with ${missing.join(', ')}`)
  return Number(hasBinaryLog) !== 1
}

/** The driver's `destroy` only asks the server to close the socket, and a silent server never does. */
function discard(connection: PoolConnection): void {
  connection.destroy()
  const { stream } = connection.connection as unknown as { stream: Socket }
  stream.destroy()
}

/** Begins the transaction, and returns false if a condition fails. */
async function apply(connection: PoolConnection, changes: readonly RowChange[]): Promise<boolean> {
  const sqlOf = (sql: string, list: (string | null | (string | null)[])[]) =>
    list.length === 0 ? '' : format(sql, [list])
  const run = async (sql: string) => (sql === '' ? [] : (await connection.query<RowDataPacket[]>(sql))[0])
  const ids = (some: RowChange[]) => some.map(({ key }) => key)
  const pairs = (some: RowChange[]) => some.map(({ key, value }) => [key, value])
  const compared = changes.filter(({ expected }) => typeof expected === 'string')
  const put = changes.filter(({ value, expected }) => value !== null && expected !== null)
  // Escaping megabytes can outlast an idle transaction, so the statements are ready before it begins.
  const writes = [
    // The primary key refuses a row that must not exist, but does.
    sqlOf('insert into glyn values ?', pairs(changes.filter(({ expected }) => expected === null))),
    sqlOf('insert into glyn values ? on duplicate key update value = values(value)', pairs(put)),
    sqlOf('delete from glyn where id in (?)', ids(changes.filter(({ value }) => value === null))),
  ]

  await connection.beginTransaction()
  const lock = sqlOf('select id, value from glyn where id in (?) order by id for update', ids(compared))
  const found = new Map((await run(lock)).map(row => [row['id'], row['value']]))
  if (compared.some(({ key, expected }) => found.get(key) !== expected)) return false
  for (const sql of writes) await run(sql)
  return true
}

export function mariadbStore(url: string): Store {
  const pool = createPool({ uri: url, connectionLimit: 10, charset: 'utf8mb4' })
  const { host, pathname } = new URL(url)
  /** Rises with each abandoned call. Connections from before it have probably gone silent too, and are replaced. */
  let generation = 0
  const generations = new WeakMap<object, number>()
  const flushing = new WeakSet<object>()

  async function takeConnection(): Promise<PoolConnection> {
    const connection = await pool.getConnection()
    if ((generations.get(connection.connection) ?? generation) === generation) return connection
    discard(connection)
    return takeConnection()
  }

  async function withConnection<Result>(
    { signal }: Parameters<Store['read']>[1] = {},
    action: (connection: PoolConnection) => Promise<Result>,
  ): Promise<Result> {
    signal?.throwIfAborted()
    const abandoned = Promise.withResolvers<never>()
    const abandon = (): void => {
      generation += 1
      abandoned.reject(signal?.reason)
    }
    async function run(connection: PoolConnection): Promise<Result> {
      if (!generations.has(connection.connection)) {
        generations.set(connection.connection, generation)
        const mustFlush = await checkServer(connection)
        for (const sql of [setSession, createTable]) await connection.query(sql)
        if (mustFlush) {
          await connection.query(createFlushTable)
          flushing.add(connection.connection)
        }
      }
      return action(connection)
    }
    signal?.addEventListener('abort', abandon)
    const taken = takeConnection()
    try {
      const connection = await Promise.race([taken, abandoned.promise])
      const result = await Promise.race([run(connection), abandoned.promise])
      connection.release()
      return result
    } catch (error) {
      // The connection may arrive only later. If it does not, `error` already reports the failure.
      taken.then(discard, () => {})
      throw error
    } finally {
      signal?.removeEventListener('abort', abandon)
    }
  }

  return {
    location: `mariadb://${host}${pathname}`,
    read: ({ from, to, limit }, options) =>
      withConnection(options, async connection => {
        const sql = 'select id as `key`, value from glyn where id >= ? and id < ? order by id limit ?'
        const [rows] = await connection.query<(Row & RowDataPacket)[]>(sql, [from, to, limit])
        if (flushing.has(connection.connection)) await connection.query(flush)
        return rows
      }),
    write: (changes, options) =>
      withConnection(options, async connection => {
        const isApplied = await apply(connection, changes).catch(error => {
          if (error.code === 'ER_DUP_ENTRY' || error.code === 'ER_LOCK_DEADLOCK') return false
          throw error
        })
        // A transaction that has changed no row flushes nothing, although its conditions have read rows.
        if (isApplied && flushing.has(connection.connection)) await connection.query(flush)
        await (isApplied ? connection.commit() : connection.rollback())
        return isApplied
      }),
    close: () => pool.end(),
  }
}
