// What a read costs does not grow with what else is there: rows are counted, not time.
import { join } from 'node:path'
import BetterSqlite, { type Database, type Statement } from 'better-sqlite3'
import t, { type Test } from 'tap'
import { openReadConnection } from '../../../../src/store/sqlite/reader/sqlite-connection.ts'
import {
  eventColumns,
  preparePartitionReader,
} from '../../../../src/store/sqlite/reader/sqlite-log-reader.ts'
import { createSqliteReader } from '../../../../src/store/sqlite/reader/sqlite-reader.ts'
import { openSqliteWriter } from '../../../../src/store/sqlite/writer/sqlite-writer.ts'
import { batchOf, createChain } from '../../entries.ts'

/** A connection that counts the rows that its statements return, and what they say that they have looked at. */
function openCounting(t: Test, path: string) {
  const connection = openReadConnection(path)
  t.teardown(() => connection.close())
  const counted = { rows: 0, scans: [] as string[] }
  const prepare = connection.prepare.bind(connection)
  connection.prepare = ((sql: string) => {
    const statement = prepare(sql) as Statement<unknown[], unknown>
    const { get, all } = statement
    // Many aggregates may share an entry of this index: a search that does not count them has no end of its own. What is left of a
    // removed command is found by a hash that has its aggregate in it.
    const isShared = sql.includes('log_by_command') && !sql.includes("kind = 'removed'")
    const unsaid = isShared ? Number.POSITIVE_INFINITY : 1
    const count = (row: unknown): void => {
      counted.rows += (row as { readonly looked?: number } | undefined)?.looked ?? unsaid
    }
    statement.get = (...given) => {
      const row = get.apply(statement, given)
      count(row)
      return row
    }
    statement.all = (...given) => {
      const rows = all.apply(statement, given)
      for (const row of rows) count(row)
      return rows
    }
    const plan = prepare(`explain query plan ${sql}`)
    const unbound = Array.from(sql.matchAll(/\?/g), () => null)
    const steps = /:\w/.test(sql) ? [] : (plan.all(...unbound) as { readonly detail: string }[])
    counted.scans.push(
      ...steps.map(({ detail }) => detail).filter(detail => /^SCAN (tail|log)( |$)/.test(detail)),
    )
    return statement
  }) as Database['prepare']
  return { connection, counted }
}

t.test(
  'a command is found in a few steps, however many aggregates have its id, or events it has',
  async t => {
    const path = join(t.testdir(), 'glyn.db')
    const writer = openSqliteWriter(path)
    t.teardown(() => writer.close())
    const chain = createChain()
    for (let number = 0; number < 700; number += 1) chain.command(`a${number}`, { commandId: 'open' })
    chain.command('long', { commandId: 'open' })
    for (let number = 0; number < 20; number += 1) chain.command('long', { events: 50 })
    const { snapshots } = batchOf({})
    const writes = [{ partition: 1, hardState: null, truncateFrom: null, entries: chain.entries }]
    writer.commit({ writes, snapshots, settings: [] })
    while (writer.foldStep(1));
    const { connection, counted } = openCounting(t, path)
    const reader = createSqliteReader(connection, path)
    const stepsTo = (id: string, commandId: string, found: readonly number[]): number => {
      counted.rows = 0
      const command = { partition: 1, commandId, throughIndex: 9999 }
      const events = reader.readCommand({ type: 'bank_account', id }, command)
      t.strictSame(
        events.map(({ index }) => index),
        found,
        `${commandId} of ${id}`,
      )
      return counted.rows
    }
    t.ok(stepsTo('a699', 'open', [700]) < 20)
    t.ok(stepsTo('long', 'open', [701]) < 20, 'the first of many events')
    t.ok(stepsTo('long', 'command-1-1-702', Array(50).fill(702)) < 60, 'an id of its own, in a long history')
    t.ok(stepsTo('a1', 'close', []) < 20, 'one that is nowhere')
    t.ok(stepsTo('stranger', 'open', []) < 20, 'of an aggregate that is not there')
  },
)

t.test('a query reads what is new, and not all that still waits to be sorted in', async t => {
  const path = join(t.testdir(), 'glyn.db')
  const writer = openSqliteWriter(path)
  t.teardown(() => writer.close())
  const chain = createChain()
  const append = (events: number): number => {
    const entries = Array.from({ length: events }, () => chain.noop())
    entries.push(chain.command('a'))
    writer.commit({
      writes: [{ partition: 1, hardState: null, truncateFrom: null, entries }],
      snapshots: [],
      settings: [],
    })
    return chain.entries.length
  }
  const { connection, counted } = openCounting(t, path)
  const read = preparePartitionReader(connection)
  let afterIndex = append(2000)
  read(1, { afterIndex: 0, throughIndex: afterIndex, limit: 100 })
  for (let time = 0; time < 3; time += 1) {
    const throughIndex = append(0)
    counted.rows = 0
    const page = read(1, { afterIndex, throughIndex, limit: 100 })
    t.equal(page.events.length, 1)
    t.equal(page.throughIndex, throughIndex)
    t.ok(counted.rows < 10, `${counted.rows} rows`)
    afterIndex = throughIndex
  }
  t.strictSame(counted.scans, [], 'every statement goes where it wants to')
})

t.test('a statement is planned once, and not for each call', t => {
  const path = join(t.testdir(), 'glyn.db')
  openSqliteWriter(path).close()
  const connection = openReadConnection(path)
  t.teardown(() => connection.close())
  const plain = new BetterSqlite(path)
  t.teardown(() => plain.close())
  const sql = `select ${eventColumns} from log indexed by log_by_aggregate where aggregate_type = ? and aggregate_id = ?
    and sequence >= ? order by sequence limit ?`
  const usOf = (database: Database): number => {
    const statement = database.prepare(sql)
    const times = Array.from({ length: 30 }, () => {
      const beganMs = performance.now()
      for (let call = 0; call < 50; call += 1) statement.all('order', 'a', 1, 10)
      return performance.now() - beganMs
    })
    return Math.min(...times) * 20
  }
  const [here, otherwise] = [usOf(connection), usOf(plain)]
  t.ok(here * 1.5 < otherwise, `${here} µs; ${otherwise} µs when it is planned each time`)
  t.end()
})
