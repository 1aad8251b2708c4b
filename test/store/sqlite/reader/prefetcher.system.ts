// The threads that warm an aggregate's pages: when they run, and that a load never depends on them.
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { silentLog } from '../../../../src/core/log.ts'
import { createPrefetcher } from '../../../../src/store/sqlite/reader/prefetcher.ts'
import { openSqliteStore } from '../../../../src/store/sqlite/sqlite-store.ts'
import { eventually } from '../../../support/eventually.ts'
import { batchOf, createChain } from '../../entries.ts'

const path = join(t.testdir(), 'glyn.db')
const aggregate = { type: 'bank_account', id: 'a' }
const request = { aggregate, fromSequence: 1, limit: 1000, snapshotOf: 'code' }
const eventBytes = 100_000

t.before(async () => {
  const store = await openSqliteStore({ path })
  const chain = createChain()
  for (let count = 0; count < 10; count += 1) chain.command('a', { data: `"${'x'.repeat(eventBytes)}"` })
  const hardState = { term: 1, vote: null, commit: 10 }
  await store.write(batchOf({ partitions: [{ partition: 1, hardState, entries: chain.entries }] }))
  await store.close()
})

function create(t, file = path) {
  const pending = new Set()
  const timers = {
    after(ms, action) {
      const timer = { ms, action }
      pending.add(timer)
      return () => pending.delete(timer)
    },
  }
  const warnings = []
  const log = { ...silentLog, warn: (_, message) => warnings.push(message) }
  const times = { ranMs: 0, waitedMs: 0 }
  const prefetcher = createPrefetcher({ path: file, log, timers, threadTimes: () => times })
  t.teardown(prefetcher.close)
  return {
    prefetcher,
    warnings,
    pending,
    fire(ms) {
      for (const timer of [...pending]) if (timer.ms === ms && pending.delete(timer)) timer.action()
    },
    observe(count, read, waitedMs = 0) {
      for (let done = 0; done < count; done += 1) {
        times.waitedMs += waitedMs
        prefetcher.observe(read)
      }
    },
  }
}

const slow = { ms: 2, rows: 5 }

const bytesReadByThreads = () =>
  readdirSync('/proc/self/task')
    .filter(id => readFileSync(`/proc/self/task/${id}/comm`, 'utf8').startsWith('glyn-prefetch'))
    .reduce(
      (sum, id) => sum + Number(/rchar: (\d+)/.exec(readFileSync(`/proc/self/task/${id}/io`, 'utf8'))[1]),
      0,
    )

t.test('a few slow reads, or long reads of many rows, start nothing', async t => {
  const { observe, pending } = create(t)
  for (let window = 0; window < 5; window += 1) {
    observe(19, slow)
    observe(81, { ms: 5, rows: 1000 })
  }
  t.equal(pending.size, 0)
  observe(40, slow)
  t.equal(pending.size, 1, 'a fifth of the reads in two windows starts the threads, with their idle timer')
})

t.test('reads that have waited for a CPU start nothing, unless the disk is slow too', async t => {
  const { observe, pending } = create(t)
  observe(1200, slow, 1.9)
  t.equal(pending.size, 0)
  observe(40, slow, 1)
  t.equal(pending.size, 1)
})

t.test('a prefetch reads the events, ends at its deadline, and the threads stop when idle', async t => {
  const { prefetcher, observe, fire, warnings, pending } = create(t)
  observe(40, slow)
  t.equal(prefetcher.prefetch(request), undefined, 'no load waits for a thread to start')
  const unknown = { ...request, aggregate: { ...aggregate, id: 'unknown' } }
  await eventually(() => prefetcher.prefetch(unknown) !== undefined, 'a thread is ready')
  if (process.platform === 'linux') {
    const before = bytesReadByThreads()
    await prefetcher.prefetch(request)
    t.ok(bytesReadByThreads() - before >= 10 * eventBytes, 'long events are read to their end')
  }
  const late = prefetcher.prefetch(request)
  fire(1000)
  t.equal(await Promise.race([late, 'still waiting']), undefined)
  fire(60_000)
  const last = prefetcher.prefetch(request)
  t.type(last, Promise, 'threads that were used keep running')
  fire(60_000)
  fire(60_000)
  await last
  t.equal(prefetcher.prefetch(request), undefined)
  t.same([warnings, pending.size], [[], 0])
})

t.test('a failure is logged once, and the threads stay off for a minute', async t => {
  const { prefetcher, observe, fire, warnings } = create(t, `${path}.missing`)
  observe(40, slow)
  await eventually(() => warnings.length > 0, 'the failure is logged')
  observe(40, slow)
  t.equal(prefetcher.prefetch(request), undefined)
  fire(60_000)
  t.same(warnings, ['prefetching failed, so aggregates load without it for a minute'])
  observe(40, slow)
  await eventually(() => warnings.length === 2, 'the threads have started again')
})

t.test('the store prefetches once its reads are slow, and leaves no WAL when it closes', async t => {
  const store = await openSqliteStore({ path })
  t.teardown(store.close)
  t.equal(store.prefetch(request), undefined)
  let nowMs = performance.now()
  const { restore } = t.capture(performance, 'now', () => (nowMs += 5000))
  for (let count = 0; count < 60; count += 1)
    store.readAggregate(aggregate, { partition: 1, fromSequence: 1, throughIndex: 10, limit: 1 })
  restore()
  await eventually(() => store.prefetch(request) !== undefined, 'a thread is ready')
  await store.close()
  t.same(
    readdirSync(join(path, '..')).filter(file => file.startsWith('glyn.db')),
    ['glyn.db'],
  )
})
