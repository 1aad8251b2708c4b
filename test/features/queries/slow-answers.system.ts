// The answers in `slowAnswers`, in their real process. A gate holds an answer inside its statement, without using CPU time.
import { existsSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { createNode } from '../../../src/node/create-node.ts'
import { loadQueries } from '../../../src/readers/query/load-queries.ts'
import { directoryOf, until, withHost } from '../../readers/query/with-host.ts'
import { eventually } from '../../support/eventually.ts'
import { createFolder } from '../../support/memory-io.ts'
import { startQueryNode } from '../../support/query-node.ts'

t.setTimeout(180_000)

const patient = { timeoutMs: 60_000 }

const sales = ({ edition = 1, init = '' } = {}): string => `
import { existsSync, writeFileSync } from 'node:fs'
import { z } from 'glyn-node/zod'
const at = (name: string): string => process.env.GLYN_DATA_DIR + '/../' + name
const sleep = (ms: number) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)
let summed
const sum = db => ({ edition: ${edition}, total: summed.get(), pid: process.pid })
const paused = (db, { ms }) => db.prepare('select pause(?) from settings').pluck().get(ms)
export default {
  name: 'sales',
  init(db) {
    db.function('doubled', amount => 2 * amount)
    db.function('pause', ms => (sleep(ms), process.pid))
    db.function('gate', () => {
      writeFileSync(at('entered'), '')
      while (!existsSync(at('open'))) sleep(5)
      return ${edition}
    })
    db.exec(\`create table if not exists sales (id text, amount integer, text text);
      create table if not exists settings (name text primary key);
      insert or ignore into settings values ('one');
      drop view if exists amounts; create view amounts as select amount from sales;
      drop trigger if exists idle; create trigger idle after insert on sales begin select 1; select 2; end;
      create temp view if not exists twice as select doubled(amount) as amount from amounts\`)
    db.transaction(() => db.prepare('replace into settings values (?)').run('one')).immediate()
    db.pragma('user_version = 3')
    summed = db.prepare('select total(amount) from twice').pluck()
    ${init}
  },
  handle(id, events, { db }) {
    for (const { type, data } of events)
      if (type === 'glyn.Forgotten') db.prepare('delete from sales where id = ?').run(id)
      else db.prepare('insert into sales values (?, ?, ?)').run(id, data.amount, data.text?.repeat(data.times ?? 1))
  },
  answer: {
    lookup: sum,
    report: sum,
    gated: db => db.prepare('select gate() from settings').pluck().get(),
    paused,
    endless: db => db.prepare('with recursive n(i) as (select 1 union all select i + 1 from n) select count(*) from n').get(),
    sized: { parameters: z.object({ length: z.number() }), answer: (_, { length }) => 'x'.repeat(length) },
    writing: db => db.prepare('delete from sales').run(),
    exiting: () => (console.log('leaving'), process.exit(7)),
    greedy() { for (const kept = []; ; sleep(20)) kept.push(Buffer.alloc(16 * 1024 ** 2, 1)) },
  },
  slowAnswers: ['report', 'gated', 'paused', 'endless', 'sized', 'writing', 'exiting', 'greedy'],
}`

function isAlive(pid: number): boolean {
  try {
    return process.kill(pid, 0)
  } catch {
    return false
  }
}

async function start(t, { text = sales(), ...given } = {}) {
  const directory = directoryOf(t)
  const running = await withHost(t, { directory, files: { 'sales.ts': text }, ...given })
  const ask = (question: string, parameters = {}, options = {}) =>
    running.host.ask('sales', question, parameters, { ...patient, ...options })
  const sell = (data = {}, id = 'a') => ({
    after: new Map([[1, running.source.append(1, { id, events: [['Sold', { amount: 1, ...data }]] })]]),
  })
  await ask('lookup', {}, sell())
  return { ...running, ask, sell }
}

t.test('a slow answer delays neither lookups nor events', async t => {
  const { node, folder } = await startQueryNode(t, { 'sales.ts': sales() })
  const ask = (question: string, parameters = {}, options = {}) =>
    node.query('sales', question, parameters, { ...patient, ...options })
  const pay = async () => ({
    after: (await node.execute('till', 'a', { type: 'Pay', data: { amount: 1 } }, patient)).token,
  })
  const report = await ask('report', {}, await pay())
  t.match(report, { total: 2 }, 'it has the functions, views and statements of init')
  t.not(report.pid, process.pid)

  const gated = ask('gated')
  await until(() => existsSync(join(folder, 'entered')))
  t.match(await ask('lookup', {}, await pay()), { total: 4, pid: process.pid })
  const queued = ask('report', {}, await pay())
  writeFileSync(join(folder, 'open'), '')
  t.equal(await gated, 1)
  t.match(await queued, { total: 6, pid: report.pid })

  for await (const { answer } of node.watch('sales', 'report')) {
    t.match(answer, { total: 6, pid: process.pid }, 'a watch stays on the thread')
    break
  }

  await node.close()
  t.notOk(isAlive(report.pid), 'the process ends with the node')
})

t.test('a slow answer has the limits of any answer, and fails alone', async t => {
  const limits = { batchMsMax: 3000, answerBytesMax: 1000, memoryMbMax: 128 }
  const { ask, status, lines } = await start(t, { limits })
  await t.rejects(ask('sized', { length: 'x' }), { code: 'INVALID_ARGUMENT' })
  await t.rejects(ask('sized', { length: 2000 }), { code: 'QUERY_FAILED', message: /2002 bytes/ })
  await t.rejects(ask('writing'), { code: 'QUERY_FAILED', message: /writing threw: .*readonly/ })
  const { pid } = await ask('report')

  const [endless, next] = await Promise.allSettled([ask('endless'), ask('report')])
  t.match(endless.reason, { code: 'QUERY_FAILED', message: /endless did not return within 3000 ms/ })
  t.match(next.value, { total: 2 })
  t.notOk(isAlive(pid), 'the statement was ended')

  await t.rejects(ask('exiting'), { code: 'QUERY_FAILED', message: /exited with code 7/ })
  t.ok(lines.some(({ message }) => message === 'leaving'))
  await t.rejects(ask('greedy'), { code: 'QUERY_FAILED', message: /of memory/ })
  t.match(status('sales'), { state: 'running', lastError: null })
  t.strictSame(
    status('sales').failedAnswers?.map(({ question }) => question),
    ['endless', 'exiting', 'greedy', 'sized', 'writing'],
  )
})

t.test('the process runs the serving version, and the next version repeats its question', async t => {
  const { host, ask, sell, directory } = await start(t, { limits: { slowAnswersIdleMs: 50 } })
  const folder = join(directory, 'queries-source')
  writeFileSync(join(folder, 'sales.ts'), sales({ edition: 2 }))
  const before = await ask('report')
  t.match(before, { edition: 1 }, 'it runs the kept code, not the file')
  await until(() => !isAlive(before.pid))

  const gated = ask('gated')
  await until(() => existsSync(join(directory, 'entered')))
  rmSync(join(directory, 'entered'))
  const { queries } = await loadQueries(folder)
  await host.setFiles(queries, { hashes: new Map(), helpersHash: '', unreadable: new Set() })
  await until(() => existsSync(join(directory, 'entered')))
  t.match(await ask('lookup'), { edition: 2 })
  writeFileSync(join(directory, 'open'), '')
  t.equal(await gated, 2)
  const after = await ask('report', {}, sell())
  t.match(after, { edition: 2, total: 4 })
  t.not(after.pid, process.pid)
})

t.test('answers without a gap block neither checkpoints nor an erasure', async t => {
  const { ask, sell, source, directory } = await start(t)
  const path = join(directory, 'data', 'queries', 'sales.db')
  let isDone = false
  // Two callers keep the queue full, and an event arrives during each answer.
  const callers = [1, 2].map(async () => {
    while (!isDone) await Promise.all([ask('paused', { ms: 700 }), ask('lookup', {}, sell())])
  })
  await ask('lookup', {}, sell({ text: 'a secret' }, 'erased'))
  await ask('paused', { ms: 0 })
  // Only a read model with an older event is scrubbed.
  source.append(1, { id: 'older', events: [['Sold', { amount: 0 }]], key: 'k' })
  source.append(1, { id: 'erased', events: [['glyn.Forgotten', {}]] })
  // Closing a descriptor of the database would release this process's locks, so only the log is read.
  await eventually(() => !readFileSync(`${path}-wal`).includes('a secret'), 'the log is scrubbed')

  const logMb = (): number => statSync(`${path}-wal`).size / 1024 ** 2
  await ask('lookup', {}, sell({ text: 'x', times: 20 * 1024 ** 2 }))
  await eventually(() => logMb() < 1, 'the log is emptied')
  isDone = true
  await Promise.all(callers)
  t.notOk(readFileSync(path).includes('a secret'))
})

t.test('the thread answers if the process cannot', async t => {
  const init = `if (process.pid !== ${process.pid}) throw new Error('not here')`
  const { ask, status, lines } = await start(t, { text: sales({ init }) })
  t.notOk(status('sales').slowAnswersError, 'no process starts before a slow question')
  t.match(await ask('report'), { total: 2, pid: process.pid })
  t.equal(status('sales').slowAnswersError, 'not here')
  t.ok(lines.some(({ level, message }) => level === 'warn' && /did not start: not here/.test(message)))
})

t.test('a process does not answer with an included file that has changed', async t => {
  const text = `import factor from './_factor.cjs'
    export default { name: 'sales', handle() {}, answer: { lookup() {}, report: () => factor }, slowAnswers: ['report'] }`
  const { ask, status, directory } = await start(t, {
    files: { 'sales.ts': text, '_factor.cjs': 'module.exports = 1' },
  })
  writeFileSync(join(directory, 'queries-source', '_factor.cjs'), 'module.exports = 2')
  t.equal(await ask('report'), 1)
  t.match(status('sales').slowAnswersError, /has changed/)
})

t.test('a query in memory or in code answers on its thread', async t => {
  const answer = { report: () => process.pid }
  const queries = [{ name: 'inline', handle() {}, answer, slowAnswers: ['report'] }]
  const { host, ask } = await start(t, { inMemory: true, queries })
  t.match(await ask('report'), { total: 2, pid: process.pid })
  t.equal(await host.ask('inline', 'report', {}, patient), process.pid)
})

t.test('a slow answer needs the permission for its question', async t => {
  const http = { port: 0, token: 'the-token-of-the-administrator' }
  const folder = await createFolder(t)
  mkdirSync(join(folder, 'queries'))
  writeFileSync(join(folder, 'queries', 'sales.ts'), sales())
  const dataDirectory = await createFolder(t)
  const node = await createNode({ topic: 'test', dataDirectory, configDirectory: folder, http })
  t.teardown(() => node.close())
  const ask = async (name: string, may: string) => {
    const headers = { authorization: `Bearer ${(await node.tokens.create(name, { may: [may] })).token}` }
    return await fetch(`${node.http}/v1/queries/sales/report`, { headers })
  }
  await node.query('sales', 'lookup', {}, patient)
  t.equal((await ask('clerk', 'query sales lookup')).status, 403)
  const allowed = await ask('manager', 'query sales report')
  t.equal(allowed.status, 200)
  t.notMatch(await allowed.text(), `"pid":${process.pid}`, 'it has run in the other process')
})
