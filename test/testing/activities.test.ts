// Activities, `load` and `query` in given/when/then tests and in the test cluster.
import t from 'tap'
import {
  defineActivity,
  defineHandler,
  defineQuery,
  PermanentError,
  RetryAfterError,
  reject,
} from '../../src/index.ts'
import { createTestCluster, eventsOf, givenActivity, givenHandler } from '../../src/testing/index.ts'
import { charge, ids, order, pay, record, recordUnknown, seenBy } from '../readers/activity/orders.ts'

const happened = (id: string, ...types: string[]) =>
  eventsOf(
    order,
    id,
    types.map(type => ({ type, data: {} })),
  )

const placed = defineQuery({
  name: 'placed',
  filter: { eventTypes: ['Place'] },
  init: db => db.exec('create table placed (id text primary key)'),
  handle: (id, _, { db }) => void db.prepare('insert into placed values (?)').run(id),
  answer: {
    page: (db, { after }) =>
      db.prepare('select id from placed where id > ? order by id limit 2').pluck().all(after),
  },
})

const refundAll = (onCall = (_context): void => {}) =>
  defineActivity({
    name: 'refund-all',
    filter: { eventTypes: ['Cancel'] },
    async handle({ aggregate }, context) {
      onCall(context)
      const { sequence } = await context.load(order, aggregate.id)
      const page = await context.query(placed, 'page', { after: context.cursor ?? '' })
      return { commands: page.map(id => record(id, sequence)), cursor: page.length === 2 ? page[1] : null }
    },
    onGiveUp: ({ aggregate }, { cursor }) => record(aggregate.id, cursor),
  })

t.test('givenActivity collects the commands, and repeats a call with the same key', async t => {
  const calls: string[] = []
  const given = givenActivity(
    charge({
      handle({ aggregate }, { idempotencyKey, attempt }) {
        if (calls.push(`${idempotencyKey} ${attempt}`) === 1) throw new Error('the provider is down')
        return record(aggregate.id)
      },
    }),
    happened('old', 'Pay'),
  )
  await t.rejects(given.when([...happened('a', 'Place', 'Pay'), ...happened('b', 'Pay')]), /provider is down/)
  given.thenSent([])
  await given.whenRetried()
  given.thenSent([record('a'), record('b')])
  t.throws(
    () => given.thenSent(record('a')),
    /the list of commands that charge sends is not what was expected/,
  )
  await t.rejects(given.whenRetried(), /no call of charge has failed/)
  await given.whenRedelivered()
  const [a, b] = ['charge:order/a/2', 'charge:order/b/1']
  t.same(calls, [`${a} 1`, `${a} 2`, `${b} 1`, `${a} 1`, `${b} 1`])
})

t.test('givenActivity gives up, and delivers rejections', async t => {
  const given = givenActivity(
    charge({
      giveUpAfter: '20h',
      handle({ aggregate }) {
        throw aggregate.id === 'a' ? new PermanentError('declined') : new Error('down')
      },
      onGiveUp: ({ aggregate }, { code, message }) => record(aggregate.id, `${code}: ${message}`),
      rejected: ({ aggregate }, { code }) => record(aggregate.id, code),
    }),
  )
  await given.when(happened('a', 'Pay'))
  given.thenSent(record('a', 'permanent: declined'))
  await t.rejects(given.when(happened('b', 'Pay')), /down/)
  await given.whenGivenUp('expired', happened('c', 'Pay'))
  given.thenSent([record('b', 'expired: down'), record('c', 'expired: giveUpAfter (20h) has passed')])
  await given.whenRejected(record('b', 'expired: down'), reject('closed', 'it is closed'))
  given.thenSent(record('b', 'closed'))
  await t.rejects(given.whenRejected(record('b', 'closed'), reject('x', 'x')), /has not sent/)
  await t.rejects(given.whenGivenUp('dropped'), /has no unfinished event/)
  await t.rejects(given.whenGivenUp('never'), /allowed: expired, dropped/)
  await t.rejects(givenActivity(charge()).whenGivenUp('expired'), /has no giveUpAfter/)
})

t.test('givenActivity follows the pages of a fan-out that reads the history', async t => {
  const history = ids(5).flatMap(id => happened(id, 'Place'))
  const keys: string[] = []
  const given = givenActivity(
    refundAll(({ idempotencyKey }) => keys.push(idempotencyKey)),
    history,
  )
  await given.when(happened('show', 'Open', 'Cancel'))
  given.thenSent(ids(5).map(id => record(id, 2)))
  given.thenPages([2, 2, 1])
  t.throws(() => given.thenPages([5]), /the size of the pages/)
  t.same(
    keys,
    ['', ':page-2', ':page-3'].map(page => `refund-all:order/show/2${page}`),
  )

  const failing = givenActivity(
    refundAll(({ cursor }) => {
      if (cursor !== undefined) throw new Error('down')
    }),
    history,
  )
  await t.rejects(failing.when(happened('show', 'Cancel')), /down/)
  await failing.whenGivenUp('dropped')
  failing.thenSent(record('show', 'o1'))
})

t.test('givenActivity refuses the results that a node refuses', async t => {
  const returning = handle => givenActivity(charge({ handle })).when(happened('a', 'Pay'))
  await t.rejects(
    returning(() => 7),
    /handle returned 7/,
  )
  await t.rejects(
    returning(() => ({ commands: [], cursor: 'same' })),
    /would never end/,
  )
  const large = record('a', 'x'.repeat(600_000))
  await t.rejects(
    returning(() => [large, large]),
    /Return them in pages/,
  )
  await t.rejects(
    returning((_, { cursor = '0' }) => ({ commands: [], cursor: `${Number(cursor) + 1}` })),
    /10000 pages/,
  )
  t.throws(() => givenActivity(defineHandler({ name: 'plain', handle() {} })), /use givenHandler/)
  t.throws(() => givenHandler(charge()), /Test it with givenActivity/)
})

t.test('givenHandler answers reads by name from the definitions that it is given', async t => {
  const seen: unknown[] = []
  const handler = defineHandler({
    name: 'reader',
    async handle(_, { load, query }) {
      seen.push((await load('order', 'a')).state, await query('placed', 'page', { after: '' }))
    },
  })
  const history = happened('a', 'Place')
  await givenHandler(handler, history, { aggregates: [order], queries: [placed] }).when(happened('a', 'Pay'))
  t.same(seen, [{ seen: ['Place', 'Pay'] }, ['a']])
  await t.rejects(givenHandler(handler).when(history), /aggregate order is unknown.*\{ aggregates/)
  await t.rejects(givenHandler(handler, [], { aggregates: [order] }).when(history), /placed is unknown/)
})

t.test('the test cluster runs a fan-out, and settles while an activity is paused', async t => {
  await using cluster = await createTestCluster({
    aggregates: [order],
    queries: [placed],
    handlers: [refundAll()],
  })
  const [node] = cluster.nodes
  for (const id of ids(3)) await node.execute(order, id, { type: 'Place', data: {} })
  await node.handlers.pause('refund-all')
  await node.execute(order, 'show', { type: 'Cancel', data: {} })
  await cluster.settle()
  t.same(await seenBy(node, 'o0'), ['Place'])
  await node.handlers.resume('refund-all')
  await cluster.settle()
  for (const id of ids(3)) t.same(await seenBy(node, id), ['Place', 'Record 1'])
})

t.test('the test cluster waits for a slow provider, and skips to the end of giveUpAfter', async t => {
  const calls: number[] = []
  const activity = charge({
    giveUpAfter: '20h',
    onGiveUp: recordUnknown,
    async handle({ aggregate }) {
      await cluster.sleep('2s')
      if (aggregate.id === 'slow') return record('slow')
      calls.push(cluster.now().getTime())
      throw new RetryAfterError('3h')
    },
  })
  await using cluster = await createTestCluster({ aggregates: [order], handlers: [activity], partitions: 1 })
  const [node] = cluster.nodes
  await pay(node, 'slow')
  await pay(node, 'down')
  await cluster.settle()
  t.same(await seenBy(node, 'slow'), ['Pay', 'Record'])
  await cluster.advance('19h')
  t.same(await seenBy(node, 'down'), ['Pay'])
  await cluster.advance('61m')
  t.same(await seenBy(node, 'down'), ['Pay', 'Unknown expired'])
  t.equal(calls.length, 7, 'it was called every three hours')
})
