// One event leads to many commands, in pages that an activity gets from a query.
import t from 'tap'
import { defineHandler, defineProcess, defineQuery, PermanentError } from '../../../src/index.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import {
  charge,
  ids,
  order,
  pay,
  payAll,
  problemsOf,
  record,
  recordUnknown,
  seenBy,
  startShop,
  statusOf,
  untilSeen,
} from './orders.ts'

const paid = defineQuery({
  name: 'paid',
  filter: { aggregateTypes: ['order'], eventTypes: ['Pay'] },
  onError: 'park',
  attempts: 1,
  init: db => db.exec('create table if not exists paid (id text primary key)'),
  handle(_, events, { db }) {
    if (events.some(({ data }) => data.isBad)) throw new Error('a bad payment')
    db.prepare('insert or ignore into paid values (?)').run(events[0].aggregate.id)
  },
  answer: {
    after: (db, { after = '' }) =>
      db.prepare('select id from paid where id > ? order by id limit 10').pluck().all(after),
  },
})

const refunds = (options = {}) => charge({ filter: { eventTypes: ['Cancel'] }, ...options })
const cancel = node => node.execute('order', 'show', { type: 'Cancel', data: {} })

async function refundPage(_, { cursor, query }) {
  const found = await query(paid, 'after', cursor === undefined ? {} : { after: cursor })
  return { commands: found.flatMap(id => [record(id, 1), record(id, 2)]), cursor: found.at(-1) }
}

t.test('each command of a fan-out takes effect once across a crash, and status shows the progress', t =>
  onVirtualTime(t, async world => {
    const keys = []
    async function handle(event, context) {
      keys.push(context.idempotencyKey)
      await world.advance(1000)
      return await refundPage(event, context)
    }
    const start = () => startShop(world, refunds({ handle }), { partitions: 3, queries: [paid] })
    let node = await start()
    const all = ids(35).sort()
    await payAll(node, all)
    await cancel(node)
    await world.until(() => keys.length === 3, 'the third page')
    t.match((await statusOf(node)).fanOuts, [
      { event: 'order/show/1', pages: 2, commands: 40, startedAt: String },
    ])
    await world.until(() => keys.length === 4, 'the call for the fourth page')
    world.kill('a')
    node = await start()
    await untilSeen(world, node, all.at(-1), 3)
    await world.advance(2000)
    t.same(
      await Promise.all(all.map(id => seenBy(node, id))),
      Array(35).fill(['Pay', 'Record 1', 'Record 2']),
    )
    t.same(
      keys,
      ['', ':page-2', ':page-3', ':page-4', ':page-4', ':page-5'].map(page => `charge:order/show/1${page}`),
    )
    t.equal((await statusOf(node)).fanOuts, undefined)
    const steps = (await node.story('order/show')).boxes.filter(({ kind }) => kind === 'step')
    t.match(steps, [{ reason: 'page 1; the first 10 of 20 commands' }, {}, {}, {}, { reason: 'page 5' }])
  }),
)

t.test('query sees everything committed before, and fails while the read model has parked entries', t =>
  onVirtualTime(t, async world => {
    const node = await startShop(world, refunds({ handle: refundPage }), { partitions: 3, queries: [paid] })
    await Promise.all([pay(node, 'o1'), pay(node, 'o2', { isBad: true }), cancel(node)])
    await world.advance(3000)
    t.match((await statusOf(node)).lastError, { message: /query paid .*parked/ })
    t.same(await seenBy(node, 'o1'), ['Pay'])
    await node.queries.dropParked('paid', { all: true })
    t.same(await untilSeen(world, node, 'o1', 3), ['Pay', 'Record 1', 'Record 2'])
  }),
)

t.test('a plain handler can load and query, and its query includes its own event', t =>
  onVirtualTime(t, async world => {
    const answers = []
    const handler = defineHandler({
      name: 'mail',
      async handle({ aggregate }, { load, query }) {
        answers.push(await query('paid', 'after', {}))
        const { state } = await load(order, aggregate.id)
        answers.push([...state.seen])
        await load('ordr', 'o1').catch(({ code }) => answers.push(code))
      },
    })
    const node = await startShop(world, handler, { queries: [paid] })
    await pay(node, 'o1')
    await world.until(() => answers.length === 3, 'the handler has read')
    t.same(answers, [['o1'], ['Pay'], 'UNKNOWN_AGGREGATE_TYPE'])
  }),
)

t.test('each page has its own attempts, and onGiveUp learns at which page the fan-out ended', t =>
  onVirtualTime(t, async world => {
    const activity = refunds({
      onError: 'park',
      attempts: 2,
      handle(_, { cursor = '1', attempt }) {
        if (attempt === 1) throw new Error('once more')
        if (cursor === '3') throw new PermanentError('enough')
        return { commands: [record('ledger', cursor)], cursor: `${Number(cursor) + 1}` }
      },
      onGiveUp: (_, { cursor }) => record('ledger', cursor, 'Unknown'),
    })
    const node = await startShop(world, activity)
    await cancel(node)
    t.same(await untilSeen(world, node, 'ledger', 3), ['Record 1', 'Record 2', 'Unknown 3'])
  }),
)

t.test('react may return as many actions as fit into a step, and its error points to fan-out', t =>
  onVirtualTime(t, async world => {
    const process = defineProcess({
      name: 'refunds',
      filter: { eventTypes: ['Pay'] },
      correlate: ({ aggregate }) => aggregate.id,
      emptyState: {},
      attempts: 1,
      react: (_, { data }) => ids(150).map(id => record(id, 'x'.repeat(data.size))),
    })
    const node = await startShop(world, null, { handlers: [], processes: [process] })
    await pay(node, 'small', { size: 1 })
    await pay(node, 'large', { size: 8000 })
    t.same(await untilSeen(world, node, 'o149', 1), ['Record x'])
    t.match(await node.processes.refused('refunds'), [
      { message: /150 actions .* allowed: 1048576 bytes.*activity.*pages/ },
    ])
    t.match(await problemsOf(node), /process refunds/)
  }),
)

t.test('a fan-out does not fill the cache of aggregates, and evicts none from it', t =>
  onVirtualTime(t, async world => {
    const applied = []
    const counting = { ...order, apply: (state, event) => applied.push(event.data.note) && state }
    const activity = refunds({ handle: () => ids(100).map(id => record(id, id)) })
    const node = await startShop(world, activity, { aggregates: [counting] })
    await pay(node, 'o1')
    await cancel(node)
    await world.advance(500)
    applied.length = 0
    for (const id of ['o1', 'o2']) await node.loadAggregate('order', id)
    t.same(applied, ['o2'], 'only the aggregate that was not cached before is replayed')
  }),
)

/** Two endless fan-outs, `mistake` and `wanted`, with one page per second. */
function endless(world) {
  const pages = { mistake: 0, wanted: 0 }
  const activity = refunds({
    giveUpAfter: '20h',
    async handle({ aggregate: { id } }, { cursor = '0' }) {
      await world.advance(1000)
      pages[id] += 1
      return { commands: [], cursor: `${Number(cursor) + 1}` }
    },
    onGiveUp: ({ aggregate }, { code, cursor }) => record(aggregate.id, `${code} at ${cursor}`, 'Stopped'),
  })
  return { pages, start: () => startShop(world, activity) }
}

for (const [when, afterMs, isRestarted] of [
  ['in its first seconds', 2500, false],
  ['after it was deferred', 15_000, false],
  ['while it is paused on a new leader', 15_000, true],
  ['that was paused in its first seconds, on a new leader', 2500, true],
])
  t.test(`an operator stops one fan-out ${when}`, t =>
    onVirtualTime(t, async world => {
      const { pages, start } = endless(world)
      let node = await start()
      for (const id of Object.keys(pages)) await node.execute('order', id, { type: 'Cancel', data: {} })
      await world.advance(afterMs)
      if (isRestarted) {
        await node.handlers.pause('charge')
        await world.advance(2000)
        world.kill('a')
        node = await start()
        await world.advance(1000)
      }
      t.equal((await node.handlers.parked('charge')).length, 2)
      t.equal(
        (await node.handlers.dropParked('charge', { all: true })).handled,
        0,
        'dropping all failed events stops no fan-out',
      )
      const before = { ...pages }
      t.same(await node.handlers.dropParked('charge', { of: 'mistake' }), { handled: 1 })
      const seen = await untilSeen(world, node, 'mistake', 2)
      t.same(seen, ['Cancel', `Stopped dropped at ${pages.mistake}`])
      if (isRestarted) await node.handlers.resume('charge')
      await world.advance(5000)
      t.ok(pages.mistake <= before.mistake + 1, 'only the page in progress is finished')
      t.ok(pages.wanted >= before.wanted + 4, 'the other fan-out continues')
    }),
  )

for (const isPaused of [false, true])
  t.test(
    `before its first page ${isPaused ? 'starts' : 'is done'}, a fan-out is stopped by its event id`,
    t =>
      onVirtualTime(t, async world => {
        const { pages, start } = endless(world)
        let node = await start()
        if (isPaused) await node.handlers.pause('charge')
        for (const id of Object.keys(pages)) await node.execute('order', id, { type: 'Cancel', data: {} })
        await world.advance(500)
        const drop = (of: string) => node.handlers.dropParked('charge', { of })
        await t.rejects(drop('mistake'), { code: 'ENTITY_NOT_FOUND', message: /pass the id of that event/ })
        t.same(await drop('order/mistake/1'), { handled: 1 })
        const stopped = `Stopped dropped at ${isPaused ? undefined : 1}`
        t.same(await untilSeen(world, node, 'mistake', 2), ['Cancel', stopped])

        await node.execute('order', 'mistake', { type: 'Cancel', data: {} })
        await world.advance(500)
        await t.rejects(
          drop('order/mistake/1'),
          { code: 'ENTITY_NOT_FOUND' },
          'a repeat spares the next event',
        )
        world.kill('a')
        node = await start()
        await node.handlers.resume('charge')
        await world.advance(5000)
        t.same(await seenBy(node, 'mistake'), ['Cancel', stopped, 'Cancel'])
        t.ok(pages.wanted >= 4, 'the other fan-out continues')
      }),
  )

t.test('a dropped fan-out neither waits for the rate limit nor uses it up', t =>
  onVirtualTime(t, async world => {
    const calls = []
    const activity = refunds({
      rateLimit: '1/m',
      giveUpAfter: '20h',
      handle({ aggregate: { id } }, { cursor = '' }) {
        calls.push(id)
        return id === 'show' ? { commands: [], cursor: `${cursor}x` } : []
      },
      onGiveUp: recordUnknown,
    })
    const node = await startShop(world, activity)
    await cancel(node)
    await node.execute('order', 'good', { type: 'Cancel', data: {} })
    await world.advance(1000)
    await node.handlers.dropParked('charge', { of: 'show' })
    t.same(await untilSeen(world, node, 'show', 2, { withinMs: 500 }), ['Cancel', 'Unknown dropped'])
    await world.advance(60_000)
    t.same(calls, ['show', 'good'])
  }),
)
