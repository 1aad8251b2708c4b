// A query with `watchKeys` reruns only the watches that a change can affect, on virtual time.
import t, { type Test } from 'tap'
import { z } from 'zod'
import { ofVisitor } from '../../../src/api/access/users-api.ts'
import { coversToken } from '../../../src/core/history/token.ts'
import { watchLimits } from '../../../src/features/live-queries/watch-limits.ts'
import { defineQuery } from '../../../src/readers/query/define-query.ts'
import { ChangedKeys } from '../../../src/readers/query/thread/answers/changed-keys.ts'
import { createTestCluster } from '../../../src/testing/cluster/create-test-cluster.ts'
import { counter } from '../../support/counter.ts'
import { directoryOf } from '../../support/directory-of.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'
import { customer, tell } from '../erasure/customers.ts'
import { placedCluster } from '../placed-queries/placed-cluster.ts'
import { add, reader, record, totalOf, totals } from './totals.ts'

const { recheckMs } = watchLimits
const byId = event => event.aggregate.id

/** `runs` lists the ids for which `of` has run since the watches had their first answers. */
function keyedTotals(ofEvent = byId, fields = {}) {
  const runs: string[] = []
  const of = (db, parameters) => runs.push(parameters.id) && totalOf(db, parameters)
  const sum = db => db.prepare('select total(total) from totals').pluck().get()
  const watchKeys = { questions: { of: 'id' }, ofEvent }
  return { runs, query: totals({ of, sum }, { watchKeys, ...fields }) }
}

const withNode = (t: Test, { query, runs = [] }, body) =>
  onVirtualTime(t, async world => {
    const path = directoryOf(t)
    const options = { aggregates: [counter, customer], queries: [query], partitions: 2 }
    const node = await world.start('a', options, {}, ports => ({
      openDirectory: async request => ({ ...(await ports.openDirectory(request)), path }),
    }))
    await world.until(() => node.readiness().isReady, 'the node is ready')
    await world.advance(2000)
    async function watch(parameters, question = 'of', more = {}) {
      const seen = record(node.watch(query.name, question, parameters, more))
      await world.advance(200)
      runs.length = 0
      return seen
    }
    const mistake = async () => (await node.queries.list())[0].lastError?.message
    await body({ node, world, watch, runs, mistake })
  })

t.test('a change reruns the watches with its key at once, and the others once, five seconds later', t =>
  withNode(t, keyedTotals(), async ({ node, world, watch, runs, mistake }) => {
    const [own, other, sum] = [await watch({ id: 'c-1' }), await watch({ id: 'c-2' }), await watch({}, 'sum')]
    const visitor = await watch({ id: 'c-1' }, 'of', { [ofVisitor]: true })
    const { token } = await add(node, 'c-1', 5)
    await world.advance(recheckMs - 100)
    t.same(
      [own.answers, visitor.answers, sum.answers],
      [
        [0, 5],
        [0, 5],
        [0, 5],
      ],
    )
    t.same(runs, ['c-1', 'c-1'])
    t.equal(other.updates.length, 1, 'a skipped watch keeps its token')
    await world.advance(300)
    t.ok(coversToken(other.updates.at(-1).token, token))
    await world.advance(3 * recheckMs)
    t.same(runs, ['c-1', 'c-1', 'c-2'])
    t.equal(await mistake(), undefined)
  }),
)

t.test('an affected watch keeps its minimum interval, and gets the last answer', t =>
  withNode(t, keyedTotals(), async ({ node, world, watch, runs }) => {
    const seen = await watch({ id: 'c-1' })
    for (let count = 0; count < 30; count += 1) await Promise.all([add(node, 'c-1'), world.advance(20)])
    await world.advance(300)
    t.equal(seen.answers.at(-1), 30)
    t.ok(runs.length <= 8, `${runs.length} runs in 600 ms`)
  }),
)

t.test('a recheck does not delay the change that follows it', t =>
  withNode(t, keyedTotals(), async ({ node, world, watch, runs }) => {
    const seen = await watch({ id: 'c-1' })
    await Promise.all([add(node, 'c-2'), world.advance(recheckMs - 100)])
    while (runs.length === 0) await world.advance(5)
    await Promise.all([add(node, 'c-1'), world.advance(50)])
    t.same(seen.answers, [0, 1])
  }),
)

t.test('a first answer does not wait for the recheck', t =>
  withNode(t, keyedTotals(), async ({ node, world, watch }) => {
    await watch({ id: 'c-1' })
    const { token } = await add(node, 'c-2')
    await world.advance(100)
    const joined = await watch({ id: 'c-1' })
    t.ok(coversToken(joined.updates[0].token, token), 'a watch joins one that was skipped')
    await node.queries.pause('totals')
    const { token: after } = await add(node, 'c-2')
    const waiting = [await watch({ id: 'c-1' }, 'of', { after }), await watch({ id: 'c-3' }, 'of', { after })]
    t.match(waiting, [{ updates: { length: 0 } }, { updates: { length: 0 } }])
    await node.queries.resume('totals')
    await world.advance(500)
    for (const { updates } of waiting)
      t.ok(coversToken(updates[0].token, after), 'another key brings `after`')
  }),
)

t.test('an event without a key, a message and a rebuild rerun all watches, and an empty list none', t => {
  const ofEvent = ({ aggregate: { id } }) => ({ keyless: undefined, nobody: [] })[id]
  return withNode(t, keyedTotals(ofEvent), async ({ node, world, watch, runs, mistake }) => {
    await watch({ id: 'c-1' })
    const note = await watch({ id: 'note' })
    async function rerunBy(change: Promise<unknown>) {
      await Promise.all([change, world.advance(1000)])
      return [...new Set(runs.splice(0))].sort()
    }
    t.same(await rerunBy(add(node, 'nobody')), [])
    t.same(await rerunBy(add(node, 'keyless')), ['c-1', 'note'])
    t.same(await rerunBy(node.publish({ type: 'Noted', data: 9 })), ['c-1', 'note'])
    t.same(note.answers, [0, 9])
    t.same(await rerunBy(node.queries.rebuild('totals')), ['c-1', 'note'])
    t.same(await rerunBy(add(node, 'nobody')), [], 'the new read model has keys too')
    t.equal(await mistake(), undefined)
  })
})

t.test('an erasure reruns all watches, whatever ofEvent would say', t => {
  const query = defineQuery({
    name: 'names',
    init: db => void db.exec('create table if not exists names (name text)'),
    handle(_id, events, { db }) {
      for (const { type, data } of events)
        if (type === 'glyn.Forgotten') db.exec('delete from names')
        else db.prepare('insert into names values (?)').run(data.name)
    },
    answer: { of: db => db.prepare('select name from names').pluck().all() },
    watchKeys: { questions: { of: 'id' }, ofEvent: () => [] },
  })
  return withNode(t, { query }, async ({ node, world, watch }) => {
    const { token: after } = await tell(node, '1', 'Register', { name: 'Grace' })
    const seen = await watch({ id: '1' }, 'of', { after })
    const forgetting = node.forget('person-1', { timeoutMs: 20_000 })
    await world.advance(recheckMs / 2)
    t.same(seen.answers, [['Grace'], []])
    await forgetting
  })
})

t.test('a row that moves updates its old and its new key, also in a full-text index', t => {
  const runs: unknown[] = []
  const query = defineQuery({
    name: 'owners',
    init: db => void db.exec('create virtual table if not exists owned using fts5(id, owner unindexed)'),
    handle(id, events, { db }) {
      db.prepare('delete from owned where id = ?').run(id)
      db.prepare('insert into owned values (?, ?)').run(id, events.at(-1).data.by)
    },
    answer: {
      of: {
        parameters: z.object({ owner: z.string().default('1') }),
        answer: (db, { owner }) =>
          runs.push(owner) && db.prepare('select id from owned where owner = ?').pluck().all(Number(owner)),
      },
    },
    watchKeys: {
      questions: { of: 'owner' },
      ofEvent: ({ aggregate }, { db }) =>
        db.prepare('select owner from owned where id = ?').pluck().get(aggregate.id),
    },
  })
  return withNode(t, { query, runs }, async ({ node, world, watch, mistake }) => {
    const [first, second] = [await watch({}), await watch({ owner: '02' }), await watch({ owner: '3' })]
    for (const owner of [1, 2]) await Promise.all([add(node, 'c-1', owner), world.advance(500)])
    t.same(first.answers, [[], ['c-1'], []], 'the key is what the schema returns')
    t.same(second.answers, [[], ['c-1']], 'a number matches a string')
    t.same(runs.sort(), ['02', '1', '1'])
    t.equal(await mistake(), undefined)
  })
})

t.test('a watch whose parameter is no key is always rerun', t =>
  withNode(t, keyedTotals(), async ({ node, world, watch, runs }) => {
    await watch({ id: null })
    await Promise.all([add(node, 'c-1'), world.advance(200)])
    t.same(runs, [null])
  }),
)

t.test('a wrong key delays the update, and is reported once', t =>
  withNode(
    t,
    keyedTotals(() => 'c-9'),
    async ({ node, world, watch, mistake }) => {
      const seen = await watch({ id: 'c-1' })
      for (const expected of [[0], [0, 1]]) {
        await Promise.all([add(node, 'c-1'), world.advance(recheckMs - 100)])
        t.same(seen.answers, expected)
        await world.advance(400)
      }
      t.same(seen.answers, [0, 1, 2])
      const text = 'a watch of of missed a change: watchKeys.ofEvent did not return its id'
      t.equal(world.logs.filter(line => line.includes(text)).length, 1)
      t.match(await mistake(), text)
    },
  ),
)

for (const [what, ofEvent, expected] of [
  ['throws', () => JSON.parse('{'), /JSON.*watch-keys.test.ts:\d+/],
  ['returns a row', () => ({ id: 'c-1' }), /a key must be a string or a number, not: object/],
  ['returns a promise', () => Promise.reject(new Error('late')), /a key must be a string or a number/],
  [
    'writes',
    (_, { db }) => void db.exec(`replace into totals values ('c-1', 9)`),
    /it wrote to the read model/,
  ],
])
  t.test(`if ofEvent ${what}, the event is handled, all watches are rerun, and it is reported`, t =>
    withNode(t, keyedTotals(ofEvent), async ({ node, world, watch, mistake }) => {
      await Promise.all([add(node, 'c-2'), world.advance(2000)])
      t.equal(await mistake(), undefined, 'it is not called without a watch')
      const seen = await watch({ id: 'c-1' })
      await Promise.all([add(node, 'c-1'), world.advance(200)])
      t.same(seen.answers, [0, 1])
      t.match(await mistake(), expected)
    }),
  )

t.test('a message during a recheck is no missed change', t => {
  let duringAnswer = async () => {}
  const of = async (db, parameters) => {
    await duringAnswer()
    return totalOf(db, parameters)
  }
  const query = totals({ of }, { watchKeys: { questions: { of: 'id' }, ofEvent: byId } })
  return withNode(t, { query }, async ({ node, world, watch, mistake }) => {
    const note = await watch({ id: 'note' })
    duringAnswer = async () => {
      duringAnswer = async () => {}
      await Promise.all([node.publish({ type: 'Noted', data: 9 }), world.advance(50)])
    }
    await Promise.all([add(node, 'c-1'), world.advance(recheckMs + 500)])
    t.same(note.answers, [0, 9])
    t.equal(await mistake(), undefined)
  })
})

t.test('slow rechecks delay an affected watch by no more than a few runs', t => {
  let world: World | undefined
  const of = async (db, parameters) => {
    await world?.advance(10)
    return totalOf(db, parameters)
  }
  const query = totals({ of }, { watchKeys: { questions: { of: 'id' }, ofEvent: byId } })
  return withNode(t, { query }, async ({ node, watch, ...rest }) => {
    const crowd = Array.from({ length: 200 }, (_, at) =>
      record(node.watch('totals', 'of', { id: `o-${at}` })),
    )
    const own = await watch({ id: 'c-1' })
    world = rest.world
    const { token } = await add(node, 'c-2')
    await world.advance(recheckMs + 200)
    await Promise.all([add(node, 'c-1'), world.advance(200)])
    const rechecked = () => crowd.filter(({ updates }) => coversToken(updates.at(-1).token, token)).length
    t.same(own.answers, [0, 1])
    t.ok(rechecked() < 50)
    await world.advance(5000)
    t.equal(rechecked(), 200)
  })
})

t.test('a node without a copy skips the same watches, and reruns all on another copy', t =>
  onVirtualTime(t, async world => {
    const { runs, query } = keyedTotals()
    const cluster = placedCluster(world, { answer: query.answer, watchKeys: query.watchKeys })
    const { others } = await cluster.startAll('a', 'b', 'c')
    const node = cluster.node(others[0])
    const [own, other] = ['c-1', 'c-2'].map(id => record(node.watch('totals', 'of', { id })))
    await world.advance(2 * recheckMs)
    runs.length = 0
    await Promise.all([add(node, 'c-1'), world.advance(1000)])
    t.same([own.answers, runs], [[0, 1], ['c-1']])
    await world.stop((await node.queries.list())[0].copies.answeredBy)
    await Promise.all([add(node, 'c-2'), world.advance(recheckMs / 2)])
    t.same(other.answers, [0, 1])
    t.notMatch(world.logs.join('\n'), /missed a change/)
  }),
)

t.test('the test cluster waits for the recheck, and fails on a missed change', async t => {
  for (const ofEvent of [byId, () => 'c-9']) {
    await using cluster = await createTestCluster({
      aggregates: [counter],
      queries: [keyedTotals(ofEvent).query],
    })
    const [node] = cluster.nodes
    await reader(node.watch('totals', 'of', { id: 'c-1' }, { after: 'now' }))()
    await add(node, 'c-1')
    if (ofEvent === byId) await t.resolves(cluster.settle())
    else await t.rejects(cluster.settle(), { message: /on node a, query totals.*missed a change/ })
  }
})

t.test(
  'the log of keys is bounded, and a reader that has lost keys learns that all may have changed',
  async t => {
    const changed = new ChangedKeys()
    const model = { readOnly: read => read() }
    const touch = (count: number) =>
      changed.around(model, { ofEvent: () => Array(count / 2).fill('k') }, [{ type: 'Added' }], () => {})
    const slow = changed.read().cursor
    touch(6000)
    const { keys, cursor } = changed.read(slow)
    t.equal(keys.length, 6000)
    t.equal(changed.read(slow).keys, null)
    touch(2)
    t.same(changed.read(cursor).keys, ['k', 'k'])
    const last = changed.read().cursor
    touch(5002)
    t.equal(changed.read(last).keys, null)
  },
)
