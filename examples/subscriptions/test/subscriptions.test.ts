// Deploys release 2 to three nodes that are billing customers with release 1.
import assert from 'node:assert/strict'
import test, { type TestContext } from 'node:test'
import { createTestCluster } from 'glyn-node/testing'
import subscription, { type Plan } from '../config/aggregates/subscription.ts'
import invoices from '../config/queries/invoices.ts'

const release1 = { configDirectory: new URL('../release-1', import.meta.url) }
const release2 = { configDirectory: new URL('../config', import.meta.url) }

async function startRelease1(t: TestContext) {
  const cluster = await createTestCluster({ nodes: 3, startTime: '2026-01-15T12:00:00Z', ...release1 })
  t.after(() => cluster.close())
  const [node] = cluster.nodes
  return {
    cluster,
    node,
    /** Moves the clock to noon of this day. */
    advanceTo: (day: string) =>
      cluster.advance(`${Date.parse(`${day}T12:00:00Z`) - cluster.now().getTime()}ms`),
    subscribe: (customer: string, plan: Plan) =>
      node.execute(subscription, customer, { type: 'Subscribe', data: { plan } }),
    cancel: (customer: string) => node.execute(subscription, customer, { type: 'Cancel' }),
    async invoicesOf(customer: string) {
      await cluster.settle()
      const list = await node.query(invoices, 'list', { customer })
      return list.map(({ period, cents }) => `${period} ${cents}`)
    },
  }
}

test('every customer is billed once per period, while release 2 is deployed node by node', async t => {
  const { cluster, node, advanceTo, subscribe, cancel, invoicesOf } = await startRelease1(t)
  await subscribe('acme', 'basic')
  await subscribe('globex', 'pro')
  await advanceTo('2026-01-31')
  await subscribe('initech', 'basic')

  // Until the last node has release 2, release 1 does the billing.
  await cluster.restart('a', release2)
  await advanceTo('2026-02-20')
  await cluster.restart('b', release2)
  await advanceTo('2026-03-10')
  assert.deepEqual(await invoicesOf('initech'), ['2026-01-31 900', '2026-02-28 900'])
  await cluster.restart('c', release2)
  await cluster.settle()

  // Release 1 set Globex's timer, under its old name.
  await cancel('globex')
  await subscribe('umbrella', 'basic')
  await advanceTo('2026-04-01')
  await cancel('umbrella')
  await node.execute(subscription, 'acme', { type: 'ChangePlan', data: { plan: 'pro' } })
  await advanceTo('2026-05-01')

  assert.deepEqual(await invoicesOf('acme'), [
    '2026-01-15 900',
    '2026-02-15 900',
    '2026-03-15 900',
    // The difference to Pro, for 14 of 31 days.
    '2026-04-01 1174',
    '2026-04-15 3500',
  ])
  assert.deepEqual(await invoicesOf('globex'), ['2026-01-15 2900', '2026-02-15 2900'])
  assert.deepEqual(await invoicesOf('initech'), [
    '2026-01-31 900',
    '2026-02-28 900',
    '2026-03-31 900',
    '2026-04-30 900',
  ])
  assert.deepEqual(await invoicesOf('umbrella'), ['2026-03-10 1200'])
  assert.deepEqual((await node.status()).problems, [])
  // This fails if a read model differs from a replay of the events.
  await cluster.verifyQueries()
})

test('release 2 can be rolled back while a node still runs release 1', async t => {
  const { cluster, advanceTo, subscribe, cancel, invoicesOf } = await startRelease1(t)
  await subscribe('acme', 'basic')
  await cluster.restart('a', release2)
  await cluster.restart('b', release2)
  await advanceTo('2026-02-20')
  await cluster.deploy(release1)
  await advanceTo('2026-03-20')
  await cancel('acme')
  await advanceTo('2026-04-20')
  assert.deepEqual(await invoicesOf('acme'), ['2026-01-15 900', '2026-02-15 900', '2026-03-15 900'])
})

test('the months that an outage has missed are billed afterwards, by release 2', async t => {
  const { cluster, advanceTo, subscribe, invoicesOf } = await startRelease1(t)
  await subscribe('acme', 'basic')
  await cluster.settle()
  for (const name of ['a', 'b', 'c'] as const) cluster.kill(name)
  await advanceTo('2026-03-20')
  await cluster.deploy(release2)
  assert.deepEqual(await invoicesOf('acme'), ['2026-01-15 900', '2026-02-15 900', '2026-03-15 900'])
})
