// A complete store in one table of MariaDB. The server needs max_allowed_packet=32M, and log_bin with sync_binlog=1,
// because InnoDB otherwise shows a commit to other sessions before it is on disk.
import type { Row, RowChange, Store } from 'glyn-node'
import { createPool, format, type PoolConnection, type RowDataPacket } from 'mysql2/promise'

const createTable = `create table if not exists glyn (
  id varchar(255) character set ascii collate ascii_bin primary key,
  value longtext character set utf8mb4 not null) engine = InnoDB`

// The timeouts take the locks from a frozen node. Read committed locks no gaps between rows.
const setSession = `set idle_transaction_timeout = 2, innodb_lock_wait_timeout = 5, tx_isolation = 'READ-COMMITTED'`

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
  const prepared = new WeakSet<object>()
  const { host, pathname } = new URL(url)

  async function withConnection<Result>(action: (connection: PoolConnection) => Promise<Result>) {
    const connection = await pool.getConnection()
    try {
      if (!prepared.has(connection.connection))
        for (const sql of [setSession, createTable]) await connection.query(sql)
      prepared.add(connection.connection)
      const result = await action(connection)
      connection.release()
      return result
    } catch (error) {
      connection.destroy()
      throw error
    }
  }

  return {
    location: `mariadb://${host}${pathname}`,
    read: ({ from, to, limit }) =>
      withConnection(async connection => {
        const sql = 'select id as `key`, value from glyn where id >= ? and id < ? order by id limit ?'
        return (await connection.query<(Row & RowDataPacket)[]>(sql, [from, to, limit]))[0]
      }),
    write: changes =>
      withConnection(async connection => {
        const isApplied = await apply(connection, changes).catch(error => {
          if (error.code === 'ER_DUP_ENTRY' || error.code === 'ER_LOCK_DEADLOCK') return false
          throw error
        })
        await (isApplied ? connection.commit() : connection.rollback())
        return isApplied
      }),
    close: () => pool.end(),
  }
}
