// Uses the examples that are modules, and that no page runs. recipes.system.ts copies this file into a project.
import assert from 'node:assert/strict'
import test from 'node:test'
import { defineAggregate } from 'glyn-node'
import { createTestCluster } from 'glyn-node/testing'
import { chargeOrders } from '../../../examples/once/charge-once.ts'
import { toKafka } from '../../../examples/outbox/kafka.ts'

const order = defineAggregate({
  type: 'order',
  emptyState: {},
  handle: () => ({ type: 'OrderPlaced', data: { cents: 500 } }),
  apply: state => state,
})

async function placeOrder(handler): Promise<void> {
  await using cluster = await createTestCluster({ aggregates: [order], handlers: [handler] })
  await cluster.nodes[0].execute('order', 'o-1', { type: 'Place', data: {} })
  await cluster.advance('1m')
}

test('examples/once does not repeat a charge whose response is lost', async () => {
  const calls: string[] = []
  await placeOrder(
    chargeOrders({
      async hasCharge() {
        calls.push('search')
        return calls.includes('charge 500')
      },
      async charge({ cents }) {
        calls.push(`charge ${cents}`)
        throw new Error('the response was lost')
      },
    }),
  )
  assert.deepEqual(calls, ['search', 'charge 500', 'search'])
})

test('examples/outbox sends an event to a Kafka producer', async () => {
  const sent: unknown[] = []
  const producer = {
    async send({ topic, messages }) {
      for (const { key, value } of messages) sent.push([topic, key, JSON.parse(value).type])
    },
  }
  await placeOrder(toKafka(producer, 'events'))
  assert.deepEqual(sent, [['events', 'order/o-1', 'OrderPlaced']])
})

test('examples/retention removes a closed account and the bookings of a closed year', async () => {
  await using cluster = await createTestCluster({
    configDirectory: 'examples/retention/config',
    partitions: 1,
  })
  const [node] = cluster.nodes
  const typesOf = async (id: string) => (await node.loadEvents('account', id)).map(({ type }) => type)
  await node.execute('account', 'a', { type: 'Book', data: { amount: 5 } })
  await node.execute('account', 'a', { type: 'CloseYear', data: {} })
  await node.execute('account', 'b', { type: 'Close', data: {} })
  await cluster.advance('91d')
  assert.deepEqual(await typesOf('a'), ['Booked', 'glyn.Removed', 'BalanceCarried'])
  assert.deepEqual(await typesOf('b'), ['glyn.Removed'])
  await cluster.advance('640d')
  assert.deepEqual(await typesOf('a'), ['glyn.Removed', 'BalanceCarried'])
  assert.deepEqual(await node.query('statement', 'of', { id: 'a' }), [{ type: 'BalanceCarried', amount: 5 }])
})
