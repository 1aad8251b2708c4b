// A build meets rows before the rows that they refer to, because it reads the partitions in another order than they were written.
import t from 'tap'
import { defineAggregate, defineQuery } from '../../../src/index.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const item = defineAggregate({
  type: 'item',
  emptyState: {},
  handle: (_state, { data }) => ({ type: 'Created', data }),
  apply: state => state,
})
const count = 24

/** Writes a chain in which each item refers to the one before, and then starts a query on it. */
async function build(world, { key = '', poison = -1, ...fields } = {}) {
  const first = await world.start('a', { partitions: 4, aggregates: [item] })
  for (let n = 0; n < count; n += 1) {
    const data = { parent: n === 0 ? null : `i-${n - 1}` }
    await first.execute('item', `i-${n}`, { type: 'Create', data })
    if (n === poison) await first.execute('item', 'poison', { type: 'Create', data: { parent: 'missing' } })
    await world.advance(5)
  }
  await world.stop('a')
  const calls = []
  const items = defineQuery({
    name: 'items',
    ...fields,
    init: db =>
      db.exec(`create table if not exists items (id text primary key, parent references items ${key})`),
    handle(id, events, { db }) {
      calls.push(id)
      for (const { data } of events) db.prepare('insert into items values (?, ?)').run(id, data.parent)
    },
    answer: { count: db => db.prepare('select count(*) from items').pluck().get() },
  })
  const node = await world.start('a', { aggregates: [item], queries: [items] })
  return { node, calls }
}

for (const key of ['', 'deferrable initially deferred'])
  t.test(`the build uses no attempt, with a foreign key ${key || 'that is checked at once'}`, t =>
    onVirtualTime(t, async world => {
      const { node, calls } = await build(world, { key, onError: 'park', attempts: 1 })
      t.equal(await node.query('items', 'count', {}), count)
      t.match((await node.queries.list())[0], { parked: 0, lastError: null })
      t.ok(calls.length > count, 'some rows came too early')
    }),
  )

t.test('a poison event is parked after its attempts, and the events that wait behind it are not', t =>
  onVirtualTime(t, async world => {
    const { node, calls } = await build(world, { poison: 5, onError: 'park', attempts: 3 })
    t.equal(await node.query('items', 'count', {}), count)
    const { entries } = await node.queries.parked('items')
    t.strictSame(
      entries.map(({ aggregate, attempts }) => [aggregate.id, attempts]),
      [['poison', 3]],
    )
    t.ok(calls.length < 10 * count, 'nothing spins')
  }),
)

t.test('the advice for a constraint names the global order', t =>
  onVirtualTime(t, async world => {
    const { node, calls } = await build(world, { poison: 5 })
    await world.advance(6000)
    const before = calls.length
    await world.advance(10_000)
    t.ok(calls.length - before <= 3, 'only the backoff retries it')
    const { problemDetails } = await node.status()
    t.match(
      problemDetails.find(({ what }) => what.includes('query items')).todo,
      "add `order: 'cluster'` to the query; otherwise correct its code",
    )
  }),
)
