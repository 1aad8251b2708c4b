// Ordinary queries, whose rows depend on the order across aggregates, agree with a plain array of the events as they were sent.

import Sqlite from 'better-sqlite3'
import t from 'tap'
import { defineAggregate } from '../../../src/core/aggregate/aggregate.ts'
import { defineQuery } from '../../../src/readers/query/define-query.ts'
import { add, idIn, isolate, leaderOf, startCluster, startMember } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const aggregates = ['customer', 'order'].map(type =>
  defineAggregate({
    type,
    emptyState: {},
    handle: (_state, { type, data }) => ({ type, data }),
    apply: state => state,
  }),
)

const statements = {
  Named: ['replace into customers values (:id, :name)'],
  Left: ['delete from customers where id = :id', 'delete from orders where customer = :id'],
  Placed: [
    'insert into orders values (:id, :customer, (select name from customers where id = :customer))',
    'insert into totals values (:id, :amount + (select coalesce(max(total), 0) from totals))',
    'replace into last_orders values (:customer, :id)',
  ],
}

/** It has a join, a delete of a parent, a running total, and rows in which the last writer wins. */
const shop = defineQuery({
  name: 'shop',
  init: db =>
    db.exec(`create table if not exists customers (id primary key, name);
      create table if not exists orders (id, customer, name);
      create table if not exists totals (id, total);
      create table if not exists last_orders (customer primary key, id)`),
  handle(id, events, { db }) {
    for (const { type, data } of events)
      for (const sql of statements[type]) db.prepare(sql).run({ id, ...data })
  },
  answer: {
    rows: db =>
      ['orders', 'totals', 'last_orders'].map(table =>
        db.prepare(`select * from ${table} order by id`).all(),
      ),
  },
})

/** Awaits each command, and returns the rows that the events give in that order. */
async function sendCommands(world, nodes, halfway = async () => {}) {
  const below = (count: number) => Math.floor(world.random() * count)
  const db = new Sqlite(':memory:')
  shop.init(db)
  for (let count = 0; count < 100; count += 1) {
    if (count === 50) await halfway()
    const customer = `c-${below(4)}`
    const kind = below(10)
    const [type, id, command] =
      kind < 4
        ? ['customer', customer, { type: kind === 0 ? 'Left' : 'Named', data: { name: `name ${count}` } }]
        : ['order', `o-${count}`, { type: 'Placed', data: { customer, amount: 1 + below(99) } }]
    await nodes[below(nodes.length)].execute(type, id, command)
    shop.handle(id, [command], { db })
  }
  const rows = shop.answer.rows(db)
  db.close()
  return rows
}

const rowsOn = (node, name = 'shop') => node.query(name, 'rows', {}, { after: 'now' })
const statusOn = async (node, name = 'shop') => (await node.queries.list()).find(one => one.name === name)

async function rebuild(world, node, name = 'shop') {
  await node.queries.rebuild(name)
  await world.until(async () => (await statusOn(node, name)).building === null, 'the rebuild has ended')
}

const options = { aggregates, queries: [shop], partitions: 6 }

for (const engine of ['raft', 'database'])
  t.test(
    `live and rebuilt rows equal the order of sending, across a restart and without replicas (${engine})`,
    t =>
      onVirtualTime(
        t,
        async world => {
          const nodes = await startCluster(world, 3, options)
          nodes.push(await startMember(world, 'reader', { ...options, role: 'query' }))
          world.network.setFate(() => 1 + 8 * world.random())
          const expected = await sendCommands(world, nodes, async () => {
            await world.stop('node-2')
            nodes[1] = await startMember(world, 'node-2', options)
          })
          for (const node of nodes) {
            t.strictSame(await rowsOn(node), expected, 'live')
            t.equal((await statusOn(node)).lateEntries, undefined)
            await rebuild(world, node)
            t.strictSame(await rowsOn(node), expected, 'rebuilt')
          }
        },
        { engine },
      ),
  )

t.test("on one node, whose events share their times, only order: 'partition' gives other rows", t =>
  onVirtualTime(t, async world => {
    const queries = [shop, { ...shop, name: 'in-turn', order: 'partition' }]
    const node = await world.start('a', { ...options, queries })
    const expected = await sendCommands(world, [node])
    t.strictSame(await rowsOn(node), expected)
    for (const { name } of queries) await rebuild(world, node, name)
    t.strictSame(await rowsOn(node), expected)
    const [, totals] = await rowsOn(node, 'in-turn')
    t.equal(totals.length, expected[1].length)
    t.notSame(totals, expected[1])
  }),
)

t.test('a parked event that is retried is late, and status says so until a rebuild', t =>
  onVirtualTime(t, async world => {
    let isBroken = true
    const handle = (id, ...others) => {
      if (isBroken && id === 'c-1') throw new Error('broken')
      shop.handle(id, ...others)
    }
    const node = await world.start('a', {
      ...options,
      queries: [{ ...shop, handle, onError: 'park', attempts: 1 }],
    })
    const notes = async () => (await node.status()).notes.filter(note => note.includes('query shop'))
    await node.execute('customer', 'c-1', { type: 'Named', data: { name: 'Ada' } })
    await node.execute('order', 'o-1', { type: 'Placed', data: { customer: 'c-1', amount: 1 } })
    t.match((await rowsOn(node))[0], [{ name: null }])
    isBroken = false
    await node.queries.retryParked('shop', { all: true })
    t.match(await notes(), [/has handled 1 entry out of order.*will rebuild it automatically/])
    await rebuild(world, node)
    t.match([await notes(), (await rowsOn(node))[0]], [[], [{ name: 'Ada' }]])
  }),
)

for (const engine of ['raft', 'database']) {
  t.test(`a leader that falls silent just after a commit causes no late entry (${engine})`, t =>
    onVirtualTime(
      t,
      async world => {
        const queries = [{ name: 'all', handle() {}, answer: { ready: () => true } }]
        const nodes = await startCluster(world, 3, { queries, partitions: 6 })
        await world.advance(5000)
        const lost = leaderOf(world, 1)
        const healthy = [2, 3, 4, 5, 6].find(partition => leaderOf(world, partition) !== lost)
        await lost.execute('counter', idIn(1, 6), add(1))
        isolate(world, lost)
        if (engine === 'database')
          world.database.intercept(({ node }) => (node === lost.name ? 'fail' : undefined))
        const survivor = leaderOf(world, healthy)
        const { token } = await survivor.execute('counter', idIn(healthy, 6), add(1))
        await survivor.query('all', 'ready', {}, { after: token })
        t.not(leaderOf(world, 1) ?? lost, lost, 'the query has waited for the new leader')
        await world.advance(6000)
        for (const node of nodes.filter(node => node !== lost)) {
          const { lag, lateEntries } = await statusOn(node, 'all')
          t.same({ lag, lateEntries }, { lag: 0, lateEntries: undefined })
        }
      },
      { engine },
    ),
  )
}

t.test('a query waits for a partition that has no leader for three seconds, but not for five', t =>
  onVirtualTime(
    t,
    async world => {
      await startCluster(world, 3, {
        queries: [{ name: 'all', handle() {} }],
        partitions: 6,
        replicas: 1,
      })
      const [reader, other] = new Set([1, 2, 3, 4, 5, 6].map(partition => leaderOf(world, partition)))
      const lag = async () => (await statusOn(reader, 'all')).lag
      await world.advance(2000)
      isolate(world, other)
      await reader.execute('counter', idIn(1, 6), add(1))
      await world.advance(3500)
      t.equal(await lag(), 1)
      await world.advance(1500)
      t.equal(await lag(), 0)
    },
    { engine: 'raft' },
  ),
)
