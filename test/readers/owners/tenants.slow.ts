// Tenants take turns in activities and concurrent handlers, and a failover does not repeat what has overtaken a backlog.
import t from 'tap'
import { defineActivity, defineHandler } from '../../../src/index.ts'
import { doneKey } from '../../../src/readers/reactions/backlogs/done-records.ts'
import { checkpointPartKey } from '../../../src/readers/reactions/checkpoint/checkpoint-aggregate.ts'
import { leaderOf, required, startCluster, startMember } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { aggregates, emit, emitAll, named, problemsOf, withLimits } from './jobs.ts'

t.setTimeout(280_000)

const small = withLimits({ shareRows: { instance: 100, tenant: 50 } })

/** Calls for the tenant `broken`, and for ids that end with `broken`, fail. */
function createCarrier(define, options = {}, call = () => {}) {
  const code = { isBroken: true }
  const calls: string[] = []
  const carrier = define({
    name: 'carrier',
    filter: { aggregateTypes: ['job'] },
    concurrency: 5,
    async handle({ aggregate: { id }, sequence }) {
      if (/^broken\/|broken$/.test(id) && code.isBroken) throw new Error('the carrier refuses')
      calls.push(`${id} ${sequence}`)
      await call(id)
    },
    ...options,
  })
  return { code, calls, options: { aggregates, handlers: [carrier] } }
}

const untilCalled = (world, calls: string[], call: string) =>
  world.until(() => calls.includes(call), `${call} is called`, { everyMs: 10, withinMs: 200_000 })

/** Returns the calls that came before an earlier event of their aggregate. */
function overtaking(calls: readonly string[]): string[] {
  const reached = {}
  return calls.filter(call => {
    const [id, sequence] = call.split(' ')
    const isEarly = Number(sequence) > (reached[id] ?? 0) + 1
    reached[id] = Math.max(Number(sequence), reached[id] ?? 0)
    return isEarly
  })
}

for (const [define, partitions] of [
  [defineHandler, 1],
  [defineActivity, 1],
  [defineHandler, 32],
  [defineActivity, 32],
])
  t.test(`${define.name}: a small tenant passes a busy and a failing one, with ${partitions} partitions`, t =>
    onVirtualTime(t, async world => {
      const { calls, options } = createCarrier(define, { rateLimit: '20/s' })
      const [node] = await startCluster(world, 1, { ...options, partitions })
      await Promise.all(named(60, 'big/o').map(id => emit(node, id, 'Done', 20)))
      await emitAll(node, named(30, 'broken/o'))
      await world.advance(2000)
      await emit(node, 'small/first')
      const before = calls.length
      await untilCalled(world, calls, 'small/first 1')
      t.ok(calls.indexOf('small/first 1') - before <= 2, 'it waits for one turn')
      const count = calls.length
      await world.advance(5000)
      t.ok(calls.length - count <= 102, 'the rate limit holds')
      t.same(overtaking(calls), [])
    }),
  )

t.test('a few busy aggregates without a tenant do not take the whole rate', t =>
  onVirtualTime(t, async world => {
    const { calls, options } = createCarrier(defineHandler, { rateLimit: '10/s' })
    const [node] = await startCluster(world, 1, { ...options, partitions: 1 })
    await Promise.all(named(3, 'busy').map(id => emit(node, id, 'Done', 1000)))
    await emit(node, 'quiet')
    await untilCalled(world, calls, 'quiet 1')
    t.ok(calls.length < 30, `it has waited for ${calls.length} calls`)
  }),
)

t.test(
  'the slow calls of one tenant leave the last slot to others, and status names a tenant with all slots',
  t =>
    onVirtualTime(t, async world => {
      const { calls, options } = createCarrier(defineHandler, { timeoutMs: 600_000 }, id =>
        world.advance(id.startsWith('slow/') ? 8000 : 10),
      )
      const [node] = await startCluster(world, 1, { ...options, partitions: 1 })
      await emitAll(node, named(50, 'slow/o'))
      await emitAll(node, named(100, 'quick/o'))
      await world.advance(1000)
      t.match((await node.handlers.list())[0].backlogs, [{ kind: 'tenant', id: 'slow', blocks: 'slots' }])
      await world.advance(9000)
      t.equal(calls.filter(call => call.startsWith('quick/')).length, 100)
    }),
)

for (const define of [defineHandler, defineActivity])
  t.test(
    `${define.name}: a failover repeats little, and loses no event behind a tail or a deferred lane`,
    t =>
      onVirtualTime(t, async world => {
        const { calls, code, options } = createCarrier(define)
        const nodes = await startCluster(world, 3, { ...options, partitions: 1 }, small)
        const leader = required(leaderOf(world, 1))
        const node = required(nodes.find(one => one !== leader))
        await emit(node, 'small/broken')
        await emitAll(node, named(700, 'broken/o'))
        await world.advance(20_000)
        for (let round = 0; round < 3; round += 1) {
          await emit(node, 'small/broken', 'Done', 2)
          await Promise.all(named(20, 'small/o').map(id => emit(node, id, 'Done', 15)))
        }
        await world.until(() => calls.length === 900, 'the small tenant is served', { everyMs: 10 })
        t.match(
          await problemsOf(node),
          /tenant broken is failing on event job\/broken\/o-\d+\/1, and 20\d further events wait; other tenants continue/,
        )
        world.kill(leader.peerId)
        code.isBroken = false
        await world.until(() => new Set(calls).size === 900 + 707, 'all calls are made')
        t.same(overtaking(calls), [])
        t.ok(calls.length - 1607 < 200, `${calls.length - 1607} calls were repeated`)
      }),
  )

/** Leaves 300 calls finished beyond a tail, and stops the node. */
async function stopWithMarks(world, fields = {}, end = 'stop') {
  const { calls, options } = createCarrier(defineHandler, { startFrom: 'beginning', ...fields })
  const node = await startMember(world, 'a', { ...options, partitions: 1 }, small)
  await emitAll(node, named(600, 'broken/o'))
  await emit(node, 'small/o', 'Viewed')
  await emit(node, 'small/o', 'Done', 300)
  await untilCalled(world, calls, 'small/o 301')
  await world.advance(end === 'kill' ? 16_000 : 100)
  await world[end]('a')
}

async function restart(world, fields = {}) {
  const { calls, code, options } = createCarrier(defineHandler, { startFrom: 'beginning', ...fields })
  code.isBroken = false
  const node = await startMember(world, 'a', options, small)
  await world.until(
    () => calls.filter(call => call.startsWith('broken/')).length >= 600,
    'the backlog is gone',
  )
  await world.advance(3000)
  return { node, repeated: calls.filter(call => call.startsWith('small/')) }
}

for (const end of ['stop', 'kill'])
  t.test(`the last calls are marked at a stop, or after some seconds: ${end}`, t =>
    onVirtualTime(t, async world => {
      await stopWithMarks(world, {}, end)
      t.same((await restart(world)).repeated, [])
    }),
  )

t.test('a handler that loses its concurrency still honours the marks', t =>
  onVirtualTime(t, async world => {
    await stopWithMarks(world)
    t.same((await restart(world, { concurrency: undefined })).repeated, [])
  }),
)

const onlyDone = { filter: { aggregateTypes: ['job'], eventTypes: ['Done'] } }

t.test('a widened filter does not reach back to a backlog, and a later backfill does', t =>
  onVirtualTime(t, async world => {
    await stopWithMarks(world, onlyDone)
    t.same((await restart(world)).repeated, [])
    await world.stop('a')
    const { calls, options } = createCarrier(defineHandler, { backfill: ['Viewed'] })
    await startMember(world, 'a', options, small)
    await world.advance(3000)
    t.same(calls, ['small/o 1'])
  }),
)

t.test('a filter that is widened with a backfill gets the new events among the marks once', t =>
  onVirtualTime(t, async world => {
    await stopWithMarks(world, onlyDone)
    t.same((await restart(world, { backfill: ['Viewed'] })).repeated, ['small/o 1'])
    await world.stop('a')
    const { calls, options } = createCarrier(defineHandler, { backfill: ['Viewed'] })
    await startMember(world, 'a', options, small)
    await world.advance(3000)
    t.same(calls, [])
  }),
)

t.test('the calls of a deferred lane are marked too', t =>
  onVirtualTime(t, async world => {
    let callMs = 40_000
    const fields = { startFrom: 'beginning', timeoutMs: 600_000 }
    const { calls, options } = createCarrier(defineHandler, fields, () => callMs && world.advance(callMs))
    const node = await startMember(world, 'a', { ...options, partitions: 1 }, small)
    await emit(node, 'small/o')
    await world.advance(12_000)
    await emitAll(node, named(600, 'broken/o'))
    await world.advance(20_000)
    await emit(node, 'small/o', 'Done', 500)
    callMs = 0
    await untilCalled(world, calls, 'small/o 501')
    await world.advance(16_000)
    world.kill('a')
    t.same((await restart(world)).repeated, [])
  }),
)

const range = { partition: 1, fromSequence: 1, throughIndex: Number.MAX_SAFE_INTEGER, limit: 1000 }
const rowsOf = (node, key) => node.store.readAggregate(key, range)
const recordsOf = async node => (await rowsOf(node, doneKey('handler/carrier', 1))).length

t.test('a summary replaces many records of marks', t =>
  onVirtualTime(t, async world => {
    const { options } = createCarrier(defineHandler, { startFrom: 'beginning' })
    const limits = withLimits({ shareRows: { instance: 100, tenant: 50 }, markRecords: 3 })
    const node = await startMember(world, 'a', { ...options, partitions: 1 }, limits)
    await emitAll(node, named(600, 'broken/o'))
    for (const id of named(10, 'small/o')) {
      await emit(node, id, 'Done', 200)
      await world.advance(1000)
    }
    await world.stop('a')
    const idle = await startMember(world, 'a', { aggregates })
    const changes = (await rowsOf(idle, checkpointPartKey(1, 1))).map(({ data }) => JSON.parse(data))
    const positions = Object.assign({}, ...changes.map(change => change.positions))
    t.ok((await recordsOf(idle)) >= 10)
    t.ok((await recordsOf(idle)) - positions['done/handler/carrier'] <= 4)
    await world.stop('a')
    t.same((await restart(world)).repeated, [])
  }),
)

t.test('calls that overtake each other briefly write no marks', t =>
  onVirtualTime(t, async world => {
    const { options } = createCarrier(defineHandler, {}, id => world.advance(id.endsWith('0') ? 6000 : 100))
    const node = await startMember(world, 'a', { ...options, partitions: 1 })
    for (const id of named(120, 'o')) {
      await emit(node, id)
      await world.advance(500)
    }
    t.equal(await recordsOf(node), 0)
  }),
)

t.test('in a window full of large events, a failing aggregate does not stop its tenant', t =>
  onVirtualTime(t, async world => {
    const { calls, options } = createCarrier(defineHandler)
    const node = await startMember(world, 'a', { ...options, partitions: 1 })
    await Promise.all(named(800, 'broken/o').map(id => emit(node, id, 'Done', 1, { text: 'x'.repeat(8000) })))
    await world.advance(20_000)
    await emit(node, 'small/broken')
    await emitAll(node, named(100, 'small/o'))
    await world.advance(3000)
    t.equal(calls.length, 100)
  }),
)

t.test('a tenant with all slots does not hide a failing aggregate from status', t =>
  onVirtualTime(t, async world => {
    const { options } = createCarrier(defineHandler, { concurrency: 1 }, () => world.advance(700))
    const node = await startMember(world, 'a', { ...options, partitions: 1 })
    await emit(node, 'acme/broken')
    await world.advance(120_000)
    await emitAll(node, [...named(10, 'a/o'), ...named(10, 'b/o')])
    await world.advance(7000)
    t.match(await problemsOf(node), /carrier is retrying failed events/)
  }),
)

t.test('dropping a checkpoint voids its marks', t =>
  onVirtualTime(t, async world => {
    await stopWithMarks(world)
    const node = await startMember(world, 'a', { aggregates })
    await node.leftBehind.drop('handler', 'carrier')
    await world.stop('a')
    t.equal((await restart(world)).repeated.length, 301)
  }),
)

t.test('a handler without concurrency keeps its order, and status names the options', t =>
  onVirtualTime(t, async world => {
    const { calls, options } = createCarrier(defineHandler, { concurrency: undefined })
    const [node] = await startCluster(world, 1, { ...options, partitions: 1 })
    for (const id of ['broken/o', 'small/o']) await emit(node, id)
    await world.advance(20_000)
    t.same(calls, [])
    t.match(
      await problemsOf(node),
      /failing on an event \(job\/broken\/o\/1\), and .* set concurrency, or onError: 'park'/,
    )
  }),
)
