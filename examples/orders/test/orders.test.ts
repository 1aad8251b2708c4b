// The whole application on a test cluster of three nodes.
import assert from 'node:assert/strict'
import test from 'node:test'
import { createTestCluster } from 'glyn-node/testing'
import order from '../config/aggregates/order.ts'
import stock from '../config/aggregates/stock.ts'

const configDirectory = new URL('../config', import.meta.url)

test('an unpaid order is cancelled after 15 minutes, even if a node crashes', async t => {
  const cluster = await createTestCluster({ nodes: 3, configDirectory })
  t.after(() => cluster.close())
  const [a, b] = cluster.nodes

  await a.execute(stock, 'widget', { type: 'Restock', data: { quantity: 3 } })
  await a.execute(order, 'o-1', { type: 'PlaceOrder', data: { sku: 'widget', quantity: 2 } })
  cluster.kill('a')

  await cluster.advance('14m')
  assert.deepEqual((await b.loadAggregate(stock, 'widget')).state, { available: 1, reserved: 2 })

  await cluster.advance('2m')
  assert.deepEqual(await b.query('orders', 'get', { id: 'o-1' }), { id: 'o-1', status: 'cancelled' })
  assert.deepEqual((await b.loadAggregate(stock, 'widget')).state, { available: 3, reserved: 0 })
})
