// A swap that is disturbed: what answers is never older than what answered before.
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { loadQueries } from '../../../src/readers/query/load-queries.ts'
import { directoryOf, type Running, until, withHost } from './with-host.ts'

t.setTimeout(120_000)

/** Counts events, times a factor. The question `waits` ends when the file `end` is there. `extra` goes to the top. */
const counting = (directory: string, factor: number, extra = ''): string => `
import { existsSync } from 'node:fs'
const has = name => existsSync(${JSON.stringify(directory)} + '/' + name)
${extra}
export default {
  name: 'count',
  init: db => db.exec('create table if not exists seen (n integer not null)'),
  handle(id, events, { db }) {
    if (has('until-' + ${factor})) throw new Error('not yet')
    for (const event of events) db.prepare('insert into seen values (${factor})').run()
  },
  onMessage() { process.exit(7) },
  answer: {
    exit: () => process.exit(7),
    count: db => db.prepare('select coalesce(sum(n), 0) from seen').pluck().get(),
    waits: () => new Promise(resolve => {
      const timer = setInterval(() => has('end') && (clearInterval(timer), resolve('ended')), 5)
    }),
  },
}
`

async function change({ host, directory }: Running, text: string): Promise<void> {
  const folder = join(directory, 'queries-source')
  writeFileSync(join(folder, 'count.ts'), text)
  const { queries } = await loadQueries(folder)
  await host.setFiles(queries, { hashes: new Map(), helpersHash: '', unreadable: new Set() })
}

/** Holds its thread for half a second, again and again, while the file `slow` is there. */
const slow = `
const pause = () => has('slow') && Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 500)
setInterval(pause, 1).unref()
`

/** The second version serves, and its read model is not in its place yet: the first one has a question to answer. */
async function inTheMiddle(
  t: { testdir(): string; teardown(action: () => Promise<void>): void },
  extra = '',
) {
  const directory = directoryOf(t)
  const running = await withHost(t, {
    directory,
    files: { 'count.ts': counting(directory, 1) },
    limits: { closeMsMax: 30_000, batchMsMax: 60_000 },
  })
  const { host, source, status } = running
  for (let i = 0; i < 10; i += 1) source.append(1, { id: 'a', events: [['Added', {}]] })
  await until(() => status('count').lag === 0)
  const put = (text: string) => change(running, text)
  const waiting = host.ask('count', 'waits', {}, { timeoutMs: 60_000 })
  await put(counting(directory, 10, extra))
  await until(() => status('count').building === null, { see: host.status })
  return {
    ...running,
    put,
    count: () => host.ask('count', 'count', {}, { timeoutMs: 60_000 }),
    async end() {
      writeFileSync(join(directory, 'end'), '')
      return await waiting
    },
  }
}

t.test('a new version whose thread ends in the middle of the swap keeps its read model', async t => {
  const { host, status, end, count } = await inTheMiddle(t)
  host.deliver({ id: '1', type: 'End', data: {}, aggregate: null, time: '', publisher: '' })
  await until(() => status('count').state !== 'running')
  // The restarted thread opens its read model only when the old version has closed.
  const asked = count()
  t.equal(await end(), 'ended')
  const answers = new Set<unknown>([await asked])
  for (let i = 0; i < 50; i += 1) answers.add(await count())
  t.strictSame([...answers], [100])
})

t.test('a file that changes again in the middle of the swap waits until that is over', async t => {
  const { directory, put, end, count } = await inTheMiddle(t, slow)
  await put(counting(directory, 100))
  // From now on the second version takes its time, also to put its read model in its place.
  writeFileSync(join(directory, 'slow'), '')
  t.equal(await end(), 'ended')
  const answers = new Set<unknown>([await count()])
  rmSync(join(directory, 'slow'))
  while (!answers.has(1000)) answers.add(await count())
  t.strictSame([...answers], [100, 1000])
})

t.test('the thread of the old version ends while the new one is built', async t => {
  const directory = directoryOf(t)
  const running = await withHost(t, { directory, files: { 'count.ts': counting(directory, 1) } })
  const { host, source, status } = running
  source.append(1, { id: 'a', events: [['Added', {}]] })
  await until(() => status('count').lag === 0)
  writeFileSync(join(directory, 'until-10'), '')
  await change(running, counting(directory, 10))
  await until(() => status('count').building?.lastError?.message === 'not yet')
  await t.rejects(host.ask('count', 'exit', {}, { timeoutMs: 60_000 }), { code: 'QUERY_FAILED' })
  t.equal(await host.ask('count', 'count', {}, { timeoutMs: 60_000 }), 1)
  rmSync(join(directory, 'until-10'))
  await until(() => status('count').building === null)
  t.equal(await host.ask('count', 'count', {}, { timeoutMs: 60_000 }), 10)
})
