// SQL on a read model file: what is refused, and how much an answer may hold, without a node around it.
import childProcess from 'node:child_process'
import { EventEmitter, getEventListeners } from 'node:events'
import { existsSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import Sqlite from 'better-sqlite3'
import t, { type Test } from 'tap'
import { createSqlRunner } from '../../../src/readers/query/sql/run-sql.ts'
import { sqlLimits } from '../../../src/readers/query/sql/sql-limits.ts'

/** A read model whose writer is gone, and the statements on it. */
function given(t: Test) {
  const path = join(t.testdir(), 'own.db')
  const db = new Sqlite(path)
  db.pragma('journal_mode = wal')
  db.exec(`create table own (n integer, text text); insert into own values (1, 'one'), (2, 'two')`)
  db.close()
  const run = createSqlRunner({ ...sqlLimits, bytesMax: 10_000 })
  const sql = (text: string, timeoutMs = Number.MAX_SAFE_INTEGER, leftMs = timeoutMs) =>
    run({ name: 'own', path, text, parameters: {}, rows: 100, timeoutMs, leftMs })
  return { path, sql }
}

t.test('one row that is larger than an answer may be is refused; many small ones are cut', async t => {
  const { sql } = given(t)
  await t.rejects(sql(`select 1 union all select hex(zeroblob(6000))`), {
    code: 'INVALID_ARGUMENT',
    message: /row 2 has 12\d{3} bytes as JSON; allowed: 10000\. Select less of it/,
  })
  const numbers = `with recursive n(i) as (select 1 union all select i + 1 from n limit 90)`
  const { rows, truncated } = await sql(`${numbers} select i, hex(zeroblob(200)) as zeros from n`)
  t.ok(truncated)
  t.ok(rows.length > 20 && rows.length < 30)
})

t.test('a statement that takes too much memory is ended, and told why', async t => {
  const { sql } = given(t)
  // Each of them for itself is small enough.
  const texts = [2, 3, 4, 5].map(divisor => `hex(zeroblob(50000000 - i % ${divisor}))`)
  // The statement never ends, so it cannot finish before the thread that measures its memory has started.
  const endless = 'with recursive n(i) as (select 1 union all select i + 1 from n)'
  await t.rejects(sql(`${endless} select count(max(${texts.join()})) from n`, 60_000), {
    code: 'INVALID_ARGUMENT',
    message: /the statement needs more than 256 MiB of memory: select fewer rows/,
  })
  t.strictSame((await sql('select length(hex(zeroblob(50000000))) as bytes')).rows, [{ bytes: 100_000_000 }])
})

t.test('what could change anything is refused, and changes nothing', async t => {
  const { sql, path } = given(t)
  const elsewhere = `${path}-elsewhere`
  for (const text of [
    `with one as (select 1) insert into own select 3, 'three'`,
    `with one as (select 1) delete from own returning n`,
    `select 1; delete from own`,
    `attach '${elsewhere}' as other`,
    'pragma query_only = off',
    `/* select */ vacuum into '${elsewhere}'`,
  ]) {
    await t.rejects(sql(text), { code: 'INVALID_ARGUMENT' }, text)
  }
  t.notOk(existsSync(elsewhere))
  t.strictSame((await sql('select count(*) as n from own')).rows, [{ n: 2 }])
})

t.test("a timeout names the caller's limit, although part of it was spent before the statement", async t => {
  const endless = 'with recursive n(i) as (select 1 union all select i + 1 from n) select count(*) from n'
  await t.rejects(given(t).sql(endless, 3_600_000, 1), {
    code: 'TIMEOUT',
    message: /did not finish within 3600000 ms/,
  })
})

/** Allows one statement at a time. The test plays the part of its child process. */
function withFakeChildren(t: Test) {
  const children = []
  const { spawn } = childProcess
  const use = replacement => {
    childProcess.spawn = replacement
    syncBuiltinESMExports()
  }
  t.teardown(() => use(spawn))
  use(() => {
    const streams = { stdin: new PassThrough(), stdout: new PassThrough(), stderr: new PassThrough() }
    const child = Object.assign(new EventEmitter(), streams, { kill: t.captureFn(() => {}) })
    children.push(child)
    return child
  })
  const run = createSqlRunner({ ...sqlLimits, atOnceMax: 1 })
  const call = {
    name: 'own',
    path: import.meta.filename,
    text: 'select 1',
    parameters: {},
    rows: 1,
    leftMs: 60_000,
  }
  return { children, sql: (fields = {}) => run({ ...call, ...fields }) }
}

t.test('a statement that cannot run starts no process, and an abort kills one that runs', async t => {
  const { children, sql } = withFakeChildren(t)
  await t.rejects(sql({ path: 'missing.db' }), { code: 'QUERY_FAILED', message: /no read model yet/ })
  const caller = new AbortController()
  const running = sql({ signal: caller.signal })
  await t.rejects(sql(), { code: 'OVERLOADED' })
  caller.abort(new Error('gone'))
  await t.rejects(running, /gone/)
  await t.rejects(sql({ signal: caller.signal }), /gone/)
  t.same(
    children.map(({ kill }) => kill.args()),
    [[['SIGKILL']]],
  )
  children[0].emit('close', null, 'SIGKILL')
})

t.test('a failed process is explained briefly, and leaves no listener', async t => {
  const { children, sql } = withFakeChildren(t)
  const { signal } = new AbortController()
  for (const [fail, message] of [
    [() => {}, /failed: it exited with 1$/],
    [child => child.emit('error', new Error('EAGAIN')), /failed: EAGAIN$/],
    [child => child.stdin.emit('error', new Error('EPIPE')), /failed: EPIPE$/],
    [child => ['x'.repeat(10_000), 'more'].map(text => child.stderr.emit('data', text)), /failed: x+$/],
  ]) {
    const running = sql({ signal })
    fail(children.at(-1))
    children.at(-1).emit('close', 1)
    await t.rejects(running, { code: 'QUERY_FAILED', message })
  }
  t.same(getEventListeners(signal, 'abort'), [])
})
