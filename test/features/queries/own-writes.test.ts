// A client reads its own writes on any node, and waits for nothing else.
import t from 'tap'
import { createOwnWrites, parseWritten } from '../../../src/api/commands/own-writes.ts'
import { readingOwnWrites } from '../../../src/api/commands/reading-own-writes.ts'
import { defineAggregate } from '../../../src/core/aggregate/aggregate.ts'
import { coversToken } from '../../../src/core/history/token.ts'
import { defineRoute } from '../../../src/index.ts'
import { createTestCluster } from '../../../src/testing/index.ts'
import { counter } from '../../support/counter.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'
import { add, reader, totals } from '../live-queries/totals.ts'

const note = defineAggregate({
  type: 'note',
  emptyState: {},
  handle: () => ({ type: 'Noted', data: {} }),
  apply: state => state,
})
const ofCounters = (fields = {}) => totals({}, { filter: { aggregateTypes: ['counter'] }, ...fields })
const ask = (client, options = {}) => client.query('totals', 'of', { id: 'c-1' }, options)

/** The client sends its commands to a, and asks b. */
async function startTwo(world: World, options = {}) {
  const all = { aggregates: [counter, note], queries: [ofCounters()], partitions: 2, ...options }
  const a = await world.start('a', all)
  const b = await world.start('b', { ...all, role: 'query' })
  await ask(b)
  return { a, b, client: readingOwnWrites({ ...b, execute: a.execute, append: a.append }) }
}

t.test('answers and the first update of a watch include the commands and appends of the client', t =>
  onVirtualTime(t, async world => {
    const { client } = await startTwo(world)
    for (let total = 1; total <= 5; total += 1) {
      await add(client, 'c-1')
      t.equal(await ask(client), total)
    }
    for (let total = 6; total <= 8; total += 1) {
      await add(client, 'c-1')
      t.match(await reader(client.watch('totals', 'of', { id: 'c-1' }))(), { answer: total })
    }
    const events = [{ type: 'Added', version: 1, data: '{"by":10}' }]
    await client.append([
      {
        aggregate: { type: 'counter', id: 'c-1' },
        expectedSequence: 8,
        commandId: 'x',
        timeMs: 0,
        metadata: '{}',
        events,
      },
    ])
    t.equal(await ask(client), 18)
  }),
)

t.test('a node that is cut off refuses only if the query reads the type, and the caller wants the write', t =>
  onVirtualTime(t, async world => {
    const { client } = await startTwo(world)
    world.network.cut('a', 'b')
    await client.execute('note', 'n-1', { type: 'Note', data: {} })
    t.equal(await ask(client, { timeoutMs: 100 }), 0)
    await add(client, 'c-1')
    await t.rejects(ask(client, { timeoutMs: 500 }), { code: 'QUERY_LAGGING' })
    t.equal(await ask(client, { stale: true }), 0)
    await t.rejects(ask(client, { stale: 'yes' }), { code: 'INVALID_ARGUMENT' })
  }),
)

t.test('a command counts for all types of its group', t =>
  onVirtualTime(t, async world => {
    const member = { ...counter, grouped: true }
    const forwarder = defineAggregate({
      ...note,
      grouped: true,
      handle(_state, _command, { group }) {
        group.execute('counter', 'c-1', { type: 'Add', data: { by: 1 } })
        return { type: 'Noted', data: {} }
      },
    })
    const { client } = await startTwo(world, { aggregates: [member, forwarder] })
    await client.execute('note', 'c-1/n', { type: 'Note', data: {} })
    t.equal(await ask(client), 1)
  }),
)

t.test('a paused query answers, and a failing one refuses at once with the cause', t =>
  onVirtualTime(t, async world => {
    const handle = (): void => {
      throw new Error('no such column')
    }
    const { b, client } = await startTwo(world, { queries: [ofCounters({ handle })] })
    await b.queries.pause('totals')
    await add(client, 'c-1')
    t.equal(await ask(client, { timeoutMs: 100 }), 0)
    await b.queries.resume('totals')
    await t.rejects(ask(client, { timeoutMs: 1000 }), { code: 'QUERY_FAILED', message: /no such column/ })
    await t.rejects(ask(client, { timeoutMs: 1000, after: 'now' }), { code: 'QUERY_LAGGING' }, 'after waits')
  }),
)

t.test("a route's question includes the commands of its request", async t => {
  const route = defineRoute({
    method: 'POST',
    path: '/add',
    access: 'anyone',
    async handle(_request, { asApplication }) {
      await add(asApplication, 'c-1')
      return Response.json(await ask(asApplication))
    },
  })
  const options = {
    nodes: 3,
    aggregates: [counter],
    queries: [ofCounters()],
    routes: { add: route },
  } as const
  const cluster = await createTestCluster(options)
  t.teardown(() => cluster.close())
  for (const [at, node] of (['a', 'b', 'c', 'a', 'b', 'c'] as const).entries())
    t.equal(await (await cluster.fetch('/add', { method: 'POST', node })).json(), at + 1)
})

t.test('writes that the cluster has lost block no answer', t =>
  onVirtualTime(t, async world => {
    const { b, a } = await startTwo(world)
    const { token } = await add(a, 'c-1')
    const sessions = { 'another history': '1:900@h0000000', 'an older disk': token, 'an earlier release': '' }
    for (const [name, named] of Object.entries(sessions)) {
      const writes = createOwnWrites()
      for (const partition of [1, 2, 3]) writes.add('counter', { partition, index: 900 }, named)
      await t.resolves(ask(readingOwnWrites(b, writes), { timeoutMs: 1000 }), name)
    }
  }),
)

t.test('a session forgets an earlier history, and fits into a header', async t => {
  const writes = createOwnWrites()
  const sent = () => parseWritten(writes.applyTo({}).written ?? '')
  t.same(sent(), [])
  writes.add('a&b "c"', { partition: 1, index: 900 }, '1:900@h0000000')
  t.same(sent(), [['a&b "c"', '1:900@h0000000']])
  writes.add('note', { partition: 1, index: 4 }, '1:4@h0000001')
  t.same(sent(), [['note', '1:4@h0000001']])
  for (let type = 0; type < 200; type += 1) writes.add(`type-${type}`, { partition: type + 1, index: 7 })
  const [[type, token], ...others] = sent()
  t.same([type, others, coversToken(token, '1:7,200:7')], ['', [], true])
})

t.test('a session keeps its writes when the tokens gain a tag, as the level rises', async t => {
  const writes = createOwnWrites()
  writes.add('note', { partition: 1, index: 900 }, '1:900')
  writes.add('note', { partition: 2, index: 4 }, '2:4@h0000001')
  const [[, token]] = parseWritten(writes.applyTo({}).written)
  t.ok(coversToken(token, '1:900,2:4'), token)
})
