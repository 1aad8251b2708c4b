// The interval and the cache of a build grow with its read model, within its share of the memory and the disk space.
import Sqlite from 'better-sqlite3'
import t from 'tap'
import { returnFreedMemory } from '../../../src/machine/return-freed-memory.ts'
import { spawnInThread } from '../../../src/readers/query/host/spawn-runner.ts'
import { growPlan } from '../../../src/readers/query/thread/read-model/build-settings.ts'
import { ask, close, heads, openRunner } from './open-runner.ts'

const mib = 1024 ** 2

t.test('the plan grows with the read model, within the share', async t => {
  const planFor = ({ size, memory = 4000, disk = 4000 }) => {
    const db = { pragma: name => (name === 'page_size' ? 4096 : (size * mib) / 4096) }
    const small = { openMs: 800, logPages: 16_000, cacheBytes: 64 * mib }
    const plan = growPlan(small, db, { memoryBytes: memory * mib, diskBytes: disk * mib })
    return { ...plan, cacheBytes: plan.cacheBytes / mib }
  }
  t.same(planFor({ size: 16 }), { openMs: 800, logPages: 16_000, cacheBytes: 64 })
  t.same(planFor({ size: 80 }), { openMs: 4000, logPages: 16_000, cacheBytes: 160 })
  t.same(planFor({ size: 3000 }), { openMs: 8000, logPages: 16_000, cacheBytes: 4000 })
  t.same(planFor({ size: 1, memory: 20 }), { openMs: 800, logPages: 16_000, cacheBytes: 20 })
  t.same(planFor({ size: 80, disk: 20 }), { openMs: 800, logPages: 5121, cacheBytes: 160 })
})

/** Leaves a transaction open on a read model of a little over 32 MiB, which doubles the interval of 200 ms. */
async function openBuild(t, settings = {}) {
  const runner = await openRunner(t, {
    settings: { batchEventsMax: 2, ...settings },
    shareOf: (_path, builds) => ({ memoryBytes: (60 * mib) / builds, diskBytes: 100 * mib }),
  })
  runner.seen.databases[0].exec(`create table filler as select zeroblob(${32 * mib})`)
  await runner.send(heads(runner.append(100)))
  await runner.serveRead()
  await runner.serveRead()
  return {
    ...runner,
    committed: () => runner.reports('progress').at(-1).index,
    cacheMiB: () => runner.seen.databases[0].pragma('cache_size', { simple: true }) / -1024,
  }
}

for (const isTracing of [false, true]) {
  t.test(`a large build commits later, with tracing ${isTracing ? 'on' : 'off'}`, async t => {
    const { clock, committed, reports } = await openBuild(t, { isTracing })
    await clock.advance(390)
    t.equal(committed(), 2)
    t.match(reports('handled'), [{ events: 2 }], 'the rate does not wait for the commit')
    await clock.advance(20)
    t.match(reports('progress').at(-1), { index: 4, events: 0 })
  })
}

t.test('a batch of a long transaction reports its traces once', async t => {
  const { clock, source, send, reports } = await openBuild(t, { isTracing: true })
  const read = reports('read').at(-1)
  const page = await source.read(1, read)
  const events = page.events.map(event => ({ ...event, metadata: '{"traceparent":"parent"}' }))
  await send({ type: 'events', id: read.id, ...page, events })
  await clock.advance(500)
  t.same(reports('handled').at(-1).traces.traceparents, ['parent'])
  t.same([reports('progress').at(-1).index, reports('progress').at(-1).traces], [6, undefined])
})

t.test('a question commits at once', async t => {
  const { send, committed } = await openBuild(t)
  t.same(await send(ask('count')), ['progress', 'answer'])
  t.equal(committed(), 4)
})

t.test('a second build halves the cache, and a paused build returns its share', async t => {
  const { clock, send, serveRead, reports, cacheMiB } = await openBuild(t)
  t.equal(cacheMiB(), 60)
  await send({ type: 'builds', count: 2 })
  await serveRead()
  t.equal(cacheMiB(), 30)
  await serveRead({ type: 'hold' })
  await clock.advance(1000)
  t.equal(cacheMiB(), 1)
  t.same(
    reports('building').map(({ isRunning }) => isRunning),
    [true, false],
  )
})

t.test('a runner that closes during its build returns its share', async t => {
  const { send } = await openBuild(t)
  t.same(await send(close), ['progress', 'building'])
})

t.test('freed pages leave the process, although later allocations remain', async t => {
  const filled = size => new Sqlite(':memory:').exec(`create table filler as select zeroblob(${size * mib})`)
  const [large, later] = [filled(100), filled(5)]
  const before = process.memoryUsage.rss()
  large.close()
  returnFreedMemory()
  if (process.platform === 'linux') t.ok(before - process.memoryUsage.rss() > 40 * mib)
  later.close()
})

t.test('the host counts the builds of all threads, until they end or exit', async t => {
  const start = () => {
    const thread = { counts: [] }
    const startThread = (_code, events) => {
      thread.report = isRunning => events.onMessage([{ type: 'building', isRunning }])
      thread.exit = () => events.onExit(null)
      return { post: ([{ count }]) => thread.counts.push(count) }
    }
    spawnInThread({}, { dataDirectory: null, startThread })({ onExit() {} }, null)
    thread.report(true)
    return thread
  }
  const [first, second, third] = [start(), start(), start()]
  second.report(false)
  second.exit()
  third.exit()
  t.same(first.counts, [1, 2, 3, 2, 1])
})
