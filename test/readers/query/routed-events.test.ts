// A query costs only the events that it wants: its batches, its transactions, and the ranges that it skips.
import Sqlite, { type Database } from 'better-sqlite3'
import t, { type Test } from 'tap'
import { silentLog } from '../../../src/core/log.ts'
import { type AnyQuery, defineQuery } from '../../../src/readers/query/define-query.ts'
import { createQueryHost } from '../../../src/readers/query/query-host.ts'
import { queryLimits } from '../../../src/readers/query/query-limits.ts'
import { routedCharactersMax } from '../../../src/readers/query/runner-messages.ts'
import { assertExactlyOnce, type Batch } from '../../../src/readers/query/thread/batch.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'
import { createMemorySource } from './memory-source.ts'

/** A query of `Paid` events on three partitions, which has caught up. */
async function setUp(t: Test, fields: Partial<AnyQuery> = {}, others: AnyQuery[] = []) {
  const clock = createManualClock()
  const source = createMemorySource(null, clock)
  const seen = { ids: [] as string[], transactions: 0 }
  let database: Database
  const query = defineQuery({
    name: 'paid',
    filter: { eventTypes: ['Paid'] },
    handle: (_id, events) => void seen.ids.push(...events.map(({ id }) => id)),
    answer: { count: () => seen.ids.length },
    ...fields,
  })
  const verbose = (statement: unknown): void => {
    if (statement === 'commit') seen.transactions += 1
  }
  const connect = (): Database => {
    database = new Sqlite(':memory:', { verbose })
    return database
  }
  const host = createQueryHost({
    queries: [query, ...others],
    dataDirectory: '/none',
    connect,
    source,
    clock,
    log: silentLog,
  })
  t.teardown(() => host.close())
  for (const partition of [1, 2, 3]) source.appendNoop(partition)
  await host.start()
  await clock.advance(1000)
  seen.transactions = 0
  source.reads.count = 0
  return {
    clock,
    source,
    host,
    seen,
    status: () => host.status()[0],
    append: (partition: number, type: string, id = `o-${partition}`) =>
      source.append(partition, { type: 'order', id, events: [[type, {}]] }),
    checkpoints: () =>
      database.prepare('select position from glyn_checkpoint order by partition').pluck().all(),
  }
}

t.test('the matches of all partitions share one transaction, and the log is not read', async t => {
  const { clock, source, seen, append, checkpoints } = await setUp(t)
  for (const partition of [1, 2, 3]) for (const type of ['Placed', 'Paid']) append(partition, type)
  await clock.advance(1)
  t.same(seen, { ids: ['order/o-1/2', 'order/o-2/2', 'order/o-3/2'], transactions: 1 })
  t.same(checkpoints(), [3, 3, 3])
  t.equal(source.reads.count, 0)
})

t.test('skipped entries count as done at once, and are checkpointed later in one transaction', async t => {
  const { clock, source, host, seen, status, append, checkpoints } = await setUp(t)
  const asked = host.ask('paid', 'count', {}, { timeoutMs: 1000, after: new Map([[2, 11]]) })
  for (let round = 0; round < 10; round += 1) {
    for (const partition of [1, 2, 3]) append(partition, 'Placed')
    await clock.advance(10)
  }
  t.equal(await asked, 0, 'a position token in a skipped range is reached')
  t.match(status(), { state: 'running', lag: 0, lagSeconds: 0, positions: { 1: 11, 2: 11, 3: 11 } })
  t.same([seen.transactions, checkpoints()], [0, [1, 1, 1]])
  await clock.advance(queryLimits.checkpointMs)
  t.same([seen.transactions, checkpoints()], [1, [11, 11, 11]])
  await clock.advance(60_000)
  t.same([seen.transactions, source.reads.count], [1, 0], 'an idle query does nothing')
})

t.test('a match that waits for its batch is not done, but the entries before it are', async t => {
  const { clock, status, append } = await setUp(t)
  append(1, 'Paid')
  await clock.advance(1)
  for (const type of ['Placed', 'Placed', 'Paid', 'Placed']) append(2, type)
  await clock.advance(1)
  t.match(status(), { lag: 2, positions: { 2: 3 } })
  await clock.advance(queryLimits.unreadPaceMs)
  t.match(status(), { lag: 0, positions: { 2: 5 } })
})

for (const [queries, paceMs] of [
  [1, 100],
  [30, 600],
  [60, 1000],
] as const)
  t.test(
    `an unread query among ${queries} gets a batch every ${paceMs} ms, and catches up for a question`,
    async t => {
      const others = Array.from({ length: queries - 1 }, (_, index) =>
        defineQuery({ name: `refunded${index}`, filter: { eventTypes: ['Refunded'] }, handle() {} }),
      )
      const { clock, host, seen, append } = await setUp(t, {}, others)
      append(1, 'Paid')
      await clock.advance(1)
      append(1, 'Paid')
      await clock.advance(paceMs - 10)
      t.equal(seen.ids.length, 1)
      await clock.advance(20)
      t.equal(seen.ids.length, 2)
      append(1, 'Paid')
      const asked = host.ask('paid', 'count', {}, { timeoutMs: 1000 })
      await clock.advance(1)
      t.equal(await asked, 3)
    },
  )

t.test('a failure in one partition neither loses nor repeats the events of the others', async t => {
  let isBroken = true
  const handled: string[] = []
  const { clock, status, append } = await setUp(t, {
    handle(id) {
      if (id === 'o-2' && isBroken) throw new Error('not now')
      handled.push(id)
    },
  })
  for (const partition of [1, 2, 3]) append(partition, 'Paid')
  await clock.advance(4010)
  t.same(handled, ['o-1', 'o-3'])
  t.match(status(), { state: 'retrying', lag: 1 })
  isBroken = false
  await clock.advance(3000)
  t.same(handled, ['o-1', 'o-3', 'o-2'])
})

t.test('a queue that overflows is dropped, and its events are read from the log', async t => {
  const { clock, source, seen } = await setUp(t)
  const data = 'x'.repeat(routedCharactersMax / 100)
  for (let count = 0; count < 200; count += 1) source.append(1, { id: 'o-1', events: [['Paid', data]] })
  await clock.advance(100)
  t.equal(new Set(seen.ids).size, 200)
  t.equal(seen.ids.length, 200)
  t.ok(source.reads.count > 0)
})

t.test('after an erasure, queued events are read again, in the host and in the runner', async t => {
  const received: unknown[] = []
  const { clock, source, host } = await setUp(t, {
    handle: (_id, events) => void received.push(...events.map(({ data }) => data)),
  })
  await host.pause('paid')
  // The first event reaches the paused runner, and the second one stays in the host.
  for (const partition of [1, 2]) {
    source.append(partition, { id: `o-${partition}`, events: [['Paid', 'secret']] })
    await clock.advance(200)
  }
  const read = source.read.bind(source)
  source.read = async (...range) => {
    const page = await read(...range)
    return { ...page, events: page.events.map(event => ({ ...event, data: '"erased"' })) }
  }
  source.router.invalidate()
  host.resume('paid')
  await clock.advance(200)
  t.same(received, ['erased', 'erased'])
})

t.test('the status has the busy time, and the rate of the wanted events', async t => {
  let busyMs = 0
  const { clock, status, append } = await setUp(t, {
    handle() {
      busyMs += 20
    },
  })
  const { now } = clock
  clock.now = () => now() + busyMs
  for (const type of ['Paid', 'Placed', 'Placed']) append(1, type)
  append(2, 'Paid')
  await clock.advance(960)
  t.match(status(), { busyMs: 40, busyShare: 0.02, eventsPerSecond: 1 })
  await clock.advance(20_000)
  t.match(status(), { busyMs: 40, busyShare: 0, eventsPerSecond: 0 })
})

t.test('G4 is asserted for every batch', async t => {
  const batch = (afterIndex: number, throughIndex: number, indexes: readonly number[] = []): Batch => ({
    partition: 1,
    afterIndex,
    throughIndex,
    events: indexes.map(index => ({ partition: 1, index })) as never,
  })
  const check = (...batches: Batch[]) => assertExactlyOnce(batches, new Map([[1, 5]]))
  t.doesNotThrow(() => check(batch(5, 7, [6, 6, 7]), batch(7, 9)))
  t.throws(() => check(batch(6, 7)), /does not continue at the checkpoint 5/)
  t.throws(() => check(batch(5, 7), batch(5, 7)), /does not continue at the checkpoint 7/)
  for (const indexes of [[5], [8], [7, 6]]) t.throws(() => check(batch(5, 7, indexes)), /out of order/)
})
