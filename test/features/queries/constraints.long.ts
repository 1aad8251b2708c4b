// A build meets rows before the rows that they refer to, if they were sent first, or if it reads the partitions in turn.
import t from 'tap'
import { partitionOf } from '../../../src/core/partitions/partition-of.ts'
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
async function build(world, { key = '', poison = -1, early = [], ...fields } = {}) {
  const first = await world.start('a', { partitions: 4, aggregates: [item] })
  for (const id of early) await first.execute('item', id, { type: 'Create', data: { parent: 'i-0' } })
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
      const { node, calls } = await build(world, { key, order: 'partition', onError: 'park', attempts: 1 })
      t.equal(await node.query('items', 'count', {}), count)
      t.match((await node.queries.list())[0], { parked: 0, lastError: null })
      t.ok(calls.length > count, 'some rows came too early')
    }),
  )

for (const key of ['', 'deferrable initially deferred'])
  t.test(`in the causal order, a child that was sent first waits for its parent ${key}`, t =>
    onVirtualTime(t, async world => {
      const home = id => partitionOf({ type: 'item', id }, 4)
      const early = [[...'abcdefgh'].find(id => home(id) !== home('i-0'))]
      const { node } = await build(world, { key, early, onError: 'park', attempts: 1 })
      t.equal(await node.query('items', 'count', {}), count + 1)
      t.match((await node.queries.list())[0], { parked: 0, lastError: null })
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

t.test('the advice for a constraint names the order of events', t =>
  onVirtualTime(t, async world => {
    const { node, calls } = await build(world, { poison: 5 })
    await world.advance(6000)
    const before = calls.length
    await world.advance(10_000)
    t.ok(calls.length - before <= 3, 'only the backoff retries it')
    const { problemDetails } = await node.status()
    t.match(
      problemDetails.find(({ what }) => what.includes('query items')).todo,
      "must not have `order: 'partition'`; otherwise correct its code",
    )
  }),
)
