// Every example application is equal to its replay: under load, on three nodes, and after a crash.
import { globSync } from 'node:fs'
import t from 'tap'
import { createTestCluster } from '../../../src/testing/index.ts'
import { counter } from '../../support/counter.ts'
import '../../support/resolve-glyn-node.ts'

const root = new URL('../../../', import.meta.url)
const queriesIn = async (...paths: string[]) =>
  await Promise.all(
    paths.map(async path => (await import(new URL(`examples/${path}.ts`, root).href)).default),
  )

/** For each config directory, the commands of the nth customer: type, id, command and data. */
const applications = {
  config: {
    more: ['exchange-rates', 'ledger', 'richest', 'sums'].map(name => `queries/${name}`),
    commands: n => [
      ['bank_account', `a-${n}`, 'OpenAccount', {}],
      ['bank_account', `a-${n}`, 'DepositMoney', { amount: n + 0.1 }],
    ],
  },
  'examples/claims/config': {
    commands: n => [
      [
        'claim',
        `c-${n}`,
        'Submit',
        { person: `p-${n}`, policy: 'home', cents: 400, text: 'A leak.', iban: 'DE01' },
      ],
    ],
  },
  'examples/erasure/config': { commands: n => [['customer', `c-${n}`, 'Register', { name: `Name ${n}` }]] },
  'examples/minimal/config': { commands: n => [['show', `s-${n}`, 'Reserve', { seat: 1 + (n % 24) }]] },
  'examples/orders/config': {
    more: ['services/inventory/on-orders/queries/demand'],
    commands: n => [
      ['stock', `k-${n % 3}`, 'Restock', { quantity: 1 }],
      ['order', `o-${n}`, 'PlaceOrder', { sku: `k-${n % 3}`, quantity: 1 + (n % 2) }],
    ],
  },
  'examples/rental/config': {
    commands: n => [
      ['item', `i-${n}`, 'Add', { name: `Drill ${n}` }],
      ['item', `i-${n}`, 'Rename', { name: `Saw ${n}` }],
    ],
  },
  'examples/retention/config': {
    commands: n => [
      ['account', `a-${n}`, 'Book', { amount: n }],
      ['account', `a-${n}`, 'CloseYear', {}],
    ],
  },
  'examples/school/config': {
    commands: n => [
      ['student', `s-${n}`, 'Register', { email: `s-${n}@example.org` }],
      ['course', `c-${n}`, 'Offer', { seats: 1 }],
      ['course', `c-${n}`, 'Enrol', { student: `s-${n}` }],
    ],
  },
  'examples/shop/config': {
    commands: n => [
      ['show', `s-${n}`, 'ScheduleShow', { title: 'Hamlet', seats: ['A1', 'A2'], cents: 100 }],
      ['order', `o-${n}`, 'HoldSeats', { show: `s-${n}`, customer: 'ann', seats: ['A1'], cents: 100 }],
    ],
  },
  'examples/subscriptions/config': {
    commands: n => [
      ['subscription', `c-${n}`, 'Subscribe', { plan: 'basic' }],
      ['profile', `u-${n}`, 'SetName', { name: `Name ${n}` }],
    ],
  },
}

t.test('no example with a query is left out', async t => {
  const folders = globSync('examples/*/config/queries', { cwd: root.pathname }).map(path =>
    path.replace('/queries', ''),
  )
  t.same(['config', ...folders.sort()], Object.keys(applications))
})

for (const [folder, { commands, more = [] }] of Object.entries(applications))
  t.test(folder, async t => {
    const cluster = await createTestCluster({
      nodes: 3,
      configDirectory: new URL(folder, root),
      queries: await queriesIn(...more),
    })
    t.teardown(() => cluster.close())
    const [a, b] = cluster.nodes
    let isLoaded = true
    let customers = 0
    async function load(node) {
      while (isLoaded)
        for (const [type, id, command, data] of commands(customers++)) {
          const outcome = await node.execute(type, id, { type: command, data })
          if (outcome.type !== 'accepted') throw new Error(`${command} was rejected: ${outcome.code}`)
        }
    }
    const loads = [load(a), load(b)]
    await cluster.sleep('200ms')
    for (const { name } of await b.queries.list())
      t.match(
        await b.queries.verify(name),
        { result: name === 'last-seen' ? 'skipped' : 'equal' },
        `${name}, under load`,
      )
    isLoaded = false
    await Promise.all(loads)
    cluster.kill('a')
    await cluster.restart('a')
    const results = (await cluster.verifyQueries()).filter(({ query }) => query !== 'last-seen')
    t.same(new Set(results.map(({ result }) => result)), new Set(['equal']))
    t.same(new Set(results.map(({ node }) => node)), new Set(['a', 'b', 'c']))
  })

t.test('the test cluster fails on a difference, and shows its rows', async t => {
  const query = {
    name: 'noisy',
    init: db => db.exec('create table if not exists noisy (id text primary key, luck real)'),
    handle: (id, _events, { db }) =>
      void db.prepare('replace into noisy values (?, ?)').run(id, process.uptime() / 1e6),
  }
  const cluster = await createTestCluster({ aggregates: [counter], queries: [query] })
  t.teardown(() => cluster.close())
  await cluster.nodes[0].execute(counter, 'c-1', { type: 'Add', data: { by: 1 } })
  await t.rejects(cluster.verifyQueries(), {
    name: 'AssertionError',
    message:
      /on node a, query noisy: different .*not deterministic.*\n.*1 changed; column luck\n +live +id='c-1' luck=0\./,
  })
})
