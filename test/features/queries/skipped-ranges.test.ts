// On whole nodes, the entries that a query does not want count as done for everything that waits for the query.
import t, { type Test } from 'tap'
import type { GlynNode } from '../../../src/api/glyn-node.ts'
import { coversToken } from '../../../src/core/history/token.ts'
import type { AnyQuery } from '../../../src/readers/query/define-query.ts'
import { counter } from '../../support/counter.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'
import { add, reader, record, totals } from '../live-queries/totals.ts'

const unread = { ...counter, type: 'unread' }
const aggregates = [counter, unread]
const filter = { aggregateTypes: ['counter'] }

async function addUnread(node: GlynNode, id = 'u-1'): Promise<string> {
  const outcome = await node.execute('unread', id, { type: 'Add', data: { by: 1 } })
  if (outcome.type !== 'accepted') throw new Error(`the command was ${outcome.type}`)
  return outcome.token
}

const withQuery = (
  t: Test,
  fields: Partial<AnyQuery>,
  body: (node: GlynNode, world: World) => Promise<void>,
) =>
  onVirtualTime(t, async world => {
    const queries = [totals({}, { filter, ...fields })]
    const node = await world.start('a', { aggregates, queries, partitions: 4 })
    await world.until(() => node.readiness().isReady, 'the node is ready')
    await add(node, 'c-1')
    await node.query('totals', 'of', { id: 'c-1' }, { after: 'now' })
    await world.advance(6000)
    await body(node, world)
  })

for (const order of [{}, { order: 'cluster' }] as const) {
  t.test(`position tokens and lag, with ${JSON.stringify(order)}`, t =>
    withQuery(t, order, async (node, world) => {
      for (const id of ['u-1', 'u-2', 'u-3']) await addUnread(node, id)
      await world.advance(1)
      t.match(await node.queries.list(), [{ state: 'running', lag: 0 }])
      const after = await addUnread(node)
      t.equal(await node.query('totals', 'of', { id: 'c-1' }, { after, timeoutMs: 500 }), 1)
      await add(node, 'c-1')
      await world.advance(1500)
      t.match(await node.queries.list(), [{ lag: 0 }], 'a match is handled although nobody asks')
      t.equal(await node.query('totals', 'of', { id: 'c-1' }), 2)
    }),
  )
}

t.test('a watch starts after a skipped entry, and its token follows skipped entries', t =>
  withQuery(t, {}, async (node, world) => {
    const after = await addUnread(node)
    const first = await reader(node.watch('totals', 'of', { id: 'c-1' }, { after, timeoutMs: 500 }))()
    t.ok(coversToken(first.token, after))
    const { updates } = record(node.watch('totals', 'of', { id: 'c-1' }))
    for (let round = 0; round < 3; round += 1) {
      const token = await addUnread(node)
      await world.advance(1100)
      t.ok(coversToken(updates.at(-1)?.token ?? '', token))
    }
  }),
)

t.test('a node without a replica routes what gossip delivers', t =>
  onVirtualTime(t, async world => {
    const a = await world.start('a', { aggregates, partitions: 2 })
    await world.until(() => a.readiness().isReady, 'the node is ready')
    const b = await world.start('b', { aggregates, queries: [totals({}, { filter })], role: 'query' })
    await b.query('totals', 'of', { id: 'c-1' }, { after: 'now' })
    await world.advance(2000)
    const { feed } = world.partsOf('b')
    t.equal(feed.readableThrough(1) + feed.readableThrough(2), 0)
    await add(a, 'c-1', 7)
    const after = await addUnread(a)
    await world.advance(500)
    t.match(await b.queries.list(), [{ lag: 0 }])
    t.equal(await b.query('totals', 'of', { id: 'c-1' }, { after, timeoutMs: 10 }), 7)
  }),
)

t.test('after a crash, a query continues from its checkpoint and repeats nothing', t =>
  withQuery(t, {}, async (node, world) => {
    await addUnread(node)
    await add(node, 'c-1')
    await addUnread(node)
    await world.kill('a')
    const again = await world.start('a', { aggregates, queries: [totals({}, { filter })], partitions: 4 })
    t.equal(await again.query('totals', 'of', { id: 'c-1' }, { after: 'now' }), 2)
  }),
)

t.test('an upcast that renames an event reaches the queries of both names', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', { aggregates, partitions: 1 })
    await world.until(() => node.readiness().isReady, 'the node is ready')
    const received: string[] = []
    const reading = (type: string): AnyQuery => ({
      name: type.toLowerCase(),
      filter: { eventTypes: [type] },
      handle: (_id, events) => void received.push(...events.map(event => `${type} got ${event.type}`)),
    })
    // Only the second node has the new code, as during a rolling deployment.
    const renamed = { ...counter, events: ['Increased'], upcast: { Added: { to: 'Increased' } } }
    const queries = ['Added', 'Increased', 'Other'].map(reading)
    await world.start('b', { aggregates: [renamed], queries, role: 'query' })
    await world.advance(3000)
    await add(node, 'c-1')
    await world.advance(500)
    t.same(received.sort(), ['Added got Increased', 'Increased got Increased'])
  }),
)
