// glynStore: it distributes any store, and is an event store itself while its node runs.

import t from 'tap'
import { glynStore } from '../../../src/features/glyn-store/glyn-store.ts'
import { type InnerStore, memoryStore, sqliteStore } from '../../../src/features/glyn-store/inner-store.ts'
import { createStoreOfNode } from '../../../src/features/glyn-store/store-of-node.ts'
import { createNode } from '../../../src/node/create-node.ts'
import { systemClock } from '../../../src/platform/system-clock.ts'
import { defineQuery } from '../../../src/readers/query/define-query.ts'
import { byKey } from '../../../src/store/key-order.ts'
import { sharedMemoryStore } from '../../../src/store/memory/shared-memory-store.ts'
import { counter } from '../../support/counter.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const counts = defineQuery<{ type: 'Added'; data: { by: number } }>({
  name: 'counts',
  init: db => void db.exec('create table if not exists counts (id text primary key, total integer)'),
  handle(id, events, { db }) {
    const add = db.prepare(
      'insert into counts values (?, ?) on conflict do update set total = total + excluded.total',
    )
    for (const { data } of events) add.run(id, data.by)
  },
  answer: {
    get: (db, { id }: { id: string }) =>
      db.prepare('select total from counts where id = ?').get(id) ?? { total: 0 },
  },
})

const timing = { tickMs: 20, electionTicks: 10, heartbeatTicks: 1 }

async function runOn(inner: InnerStore, more: { readonly partitions?: number } = {}) {
  const store = glynStore({ topic: 'events', scope: 'kit' }, inner, [counts])
  const node = await createNode({
    store,
    aggregates: [counter],
    timing,
    partitions: more.partitions ?? 4,
    ...('kind' in inner ? {} : { dataDirectory: null }),
  })
  return { store, node }
}

const given = (id: string, partition: number, expectedSequence: number, commandId: string) => ({
  partition,
  aggregate: { type: 'counter', id },
  expectedSequence,
  commandId,
  timeMs: 1,
  metadata: '{}',
  events: [{ type: 'Added', version: 1, data: '{"by":2}' }],
})

for (const kind of ['memory', 'sqlite', 'a custom store'] as const) {
  t.test(
    `over ${kind}: what is appended is decided on, published and seen; what is executed can be read`,
    async t => {
      const inner =
        kind === 'memory'
          ? memoryStore()
          : kind === 'sqlite'
            ? sqliteStore({ path: t.testdir({}) })
            : sharedMemoryStore()
      const { store, node } = await runOn(inner)
      t.teardown(() => node.close())
      const outcome = await node.execute('counter', 'a', { type: 'Add', data: { by: 1 } })
      if (outcome.type !== 'accepted') throw new Error('rejected')
      const { partition } = outcome.position
      await store.open({ scope: 'kit', partitions: 4 })
      await t.rejects(store.open({ scope: 'kit', partitions: 5 }), { code: 'CLUSTER_MISMATCH' })
      const results = await store.append([
        given('a', partition, 1, 'x'),
        given('a', partition, 0, 'y'),
        given('a', partition, 1, 'x'),
      ])
      t.match(results, [
        { type: 'appended' },
        { type: 'conflict', sequence: 2 },
        { type: 'duplicate', events: [{ commandId: 'x' }] },
      ])
      await t.rejects(store.append([given('a', (partition % 4) + 1, 2, 'z')]), {
        code: 'INVALID_ARGUMENT',
        message: /allowed: \d, the partition/,
      })
      t.match(await node.loadAggregate('counter', 'a'), { sequence: 2, state: { total: 3 } })
      const [first] = results
      if (first?.type !== 'appended') throw new Error('not appended')
      t.same(await node.query('counts', 'get', { id: 'a' }, { after: `${partition}:${first.index}` }), {
        total: 3,
      })
      t.equal(
        (await store.readStream({ type: 'counter', id: 'a' }, { fromSequence: 1, limit: 10 })).length,
        2,
      )
      t.same(await store.readStream({ type: 'nothing', id: 'a' }, { fromSequence: 1, limit: 10 }), [])
      t.same(
        await store.sequences([
          { type: 'counter', id: 'a' },
          { type: 'nothing', id: 'b' },
        ]),
        [2, 0],
      )
      t.match(await store.readCommand({ type: 'counter', id: 'a' }, 'x'), [{ sequence: 2 }])
      t.equal((await store.readLog(partition, { afterIndex: 0, limit: 10 })).length, 2)
      t.equal((await store.heads()).get(partition), first.index)
      t.match(await store.aggregates({ limit: 10 }), [{ type: 'counter', id: 'a', sequence: 2 }])
      t.match(await store.statistics(), { events: 2, aggregates: 1 })
      await t.rejects(createNode({ store, dataDirectory: kind === 'sqlite' ? undefined : null } as never), {
        code: /ALREADY_RUNNING|CLUSTER_MISMATCH|SHUTTING_DOWN|UNAVAILABLE/,
      })
      await node.close()
      await t.rejects(store.heads(), { code: 'NODE_NOT_RUNNING', message: /no node runs on this store/ })
    },
  )
}

t.test('a call with an unreadable append writes nothing', async t => {
  const { store, node } = await runOn(sharedMemoryStore(), { partitions: 1 })
  t.teardown(() => node.close())
  const good = given('a', 1, 0, 'x1')
  const bad = given('b', 1, 0, 'x2')
  const cases = [
    [{ ...bad, events: [{ type: 'Added', version: 1, data: 'no json' }] }, /^append 2: event 1: data/],
    [{ ...bad, timeMs: 9e15 }, /^append 2: timeMs/],
    [{ ...bad, aggregate: { type: 'glyn.reactions', id: '1.1' } }, /^append 2: aggregate type/],
  ] as const
  for (const [append, message] of cases)
    await t.rejects(store.append([good, append]), { code: 'INVALID_ARGUMENT', message })
  t.same(await store.statistics(), { events: 0, aggregates: 0 })
})

t.test('an atomic call takes one append, and throws if that is refused', async t => {
  const { store, node } = await runOn(sharedMemoryStore(), { partitions: 1 })
  t.teardown(() => node.close())
  const atomically = (...appends) => store.append(appends, { isAtomic: true })
  await t.rejects(atomically(given('a', 1, 0, 'x'), given('b', 1, 0, 'x')), { code: 'TRANSACTION_FAILED' })
  t.match(await atomically(given('a', 1, 0, 'x')), [{ type: 'appended' }])
  await t.rejects(atomically(given('a', 1, 0, 'y')), {
    code: 'TRANSACTION_ROLLED_BACK',
    details: { result: { type: 'conflict', sequence: 1 } },
  })
  t.same(await store.statistics(), { events: 1, aggregates: 1 })
})

t.test(
  'aggregates are listed in pages, streams are read in ranges, and an abort rejects with its reason',
  async t => {
    const { store, node } = await runOn(sharedMemoryStore(), { partitions: 1 })
    t.teardown(() => node.close())
    await store.append([
      ...['é', 'b', 'B'].map(id => given(id, 1, 0, 'x')),
      given('b', 1, 1, 'y'),
      given('b', 1, 2, 'z'),
    ])
    t.match(await store.aggregates({ limit: 2 }), [{ id: 'B' }, { id: 'b', sequence: 3 }])
    t.match(await store.aggregates({ after: { type: 'counter', id: 'b' }, limit: 2 }), [{ id: 'é' }])
    t.same(await store.aggregates({ type: 'other', limit: 2 }), [])
    t.match(await store.readStream({ type: 'counter', id: 'b' }, { fromSequence: 2, limit: 1 }), [
      { commandId: 'y' },
    ])
    t.equal(await store.cluster('another'), node.clusterId)
    const reason = new Error('enough')
    await t.rejects(store.append([given('c', 1, 0, 'x')], { signal: AbortSignal.abort(reason) }), reason)
  },
)

t.test('a list reads a bounded number of aggregates at a time, and only those that it needs', async t => {
  const keys = ['counter', 'glyn.process.p', 'order'].flatMap(type =>
    Array.from({ length: 2500 }, (_, at) => ({ type, id: `${10_000 + at}`, sequence: 2 })),
  )
  const pages: number[] = []
  const store = createStoreOfNode({
    clock: systemClock,
    store: {
      aggregates({ type, after, limit }) {
        const rest = keys.filter(key => after === undefined || byKey(key, after) > 0)
        // Like the SQLite store, it finds nothing if `after` has an earlier type with more aggregates.
        const isLost = type !== undefined && after !== undefined && rest[0]?.type !== type
        const page = rest.filter(key => !isLost && (type ?? key.type) === key.type).slice(0, limit)
        pages.push(page.length)
        return page
      },
    },
  })
  const last = { type: 'counter', id: '12498' }
  t.same(await store.aggregates({ limit: 2 }), keys.slice(0, 2))
  t.same(pages, [1000])
  t.same(await store.aggregates({ after: last, limit: 2 }), [keys[2499], keys[5000]])
  t.same(await store.aggregates({ type: 'order', after: last, limit: 1500 }), keys.slice(5000, 6500))
  t.same(await store.statistics(), { events: 10_000, aggregates: 5000 })
  t.equal(Math.max(...pages), 1000)
})

t.test('what does not go together is refused', async t => {
  const refused = (options: object, message: RegExp): Promise<unknown> =>
    t.rejects(createNode(options as never), { code: 'INVALID_ARGUMENT', message })
  await refused({ dataDirectory: null }, /topic is missing/)
  await refused({ topic: 'a' }, /dataDirectory is missing/)
  await refused({ topic: 'a', store: sharedMemoryStore() }, /dataDirectory is missing/)
  await refused(
    { topic: 'a', store: memoryStore(), dataDirectory: 'x' },
    /dataDirectory is "x"; allowed: the value of the store, null/,
  )
  const wrapped = glynStore({ topic: 'events', scope: 'kit' }, memoryStore())
  await refused(
    { topic: 'other', store: wrapped },
    /topic is "other"; allowed: the value of the store, "events"/,
  )
  await refused(
    { topic: 'a', dataDirectory: null, store: { location: 'x', append() {} } },
    /store lacks read, write, close/,
  )
  t.throws(() => glynStore({ topic: 'a', scope: 'b' }, wrapped as never), {
    message: /inner store is a glynStore/,
  })
  t.throws(() => sqliteStore({} as never), { message: /path is undefined; allowed: a folder/ })
})

t.test('over three nodes: what one has acknowledged, the log of each other one has', t =>
  onVirtualTime(t, async world => {
    const start = async (name: string) => {
      const store = glynStore({ topic: 'test', scope: 'kit' }, memoryStore())
      await world.start(name, { store, dataDirectory: null, aggregates: [counter], partitions: 1 })
      return { store }
    }
    const first = await start('a')
    const all = [first, await start('b'), await start('c')]
    let before = 0
    for (let n = 0; n < 9; n += 1) {
      const writer = all[n % 3]?.store ?? first.store
      const [result] = await writer.append([given('a', 1, n, `c-${n}`)])
      if (result?.type !== 'appended') throw new Error(JSON.stringify(result))
      const logs = all.map(async ({ store }) => ({
        log: await store.readLog(1, { afterIndex: before, limit: 10 }),
        head: (await store.heads()).get(1) ?? 0,
      }))
      for (const { log, head } of await Promise.all(logs)) {
        t.same(
          log.map(({ commandId }) => commandId),
          [`c-${n}`],
        )
        t.ok(head >= result.index)
      }
      before = result.index
    }
  }),
)
