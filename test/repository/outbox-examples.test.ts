// The recipes for webhooks and Kafka deliver every event in order, and mark repetitions. The Kafka producer is a fake.
import '../support/resolve-glyn-node.ts'
import { createHmac } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import t from 'tap'
import type { Producer } from '../../examples/outbox/kafka.ts'
import { createTestCluster } from '../../src/testing/cluster/create-test-cluster.ts'
import { orderKeptFor } from '../node/shop.ts'

// The examples import `glyn-node`, which resolves only after the hook above is registered.
const { toKafka } = await import('../../examples/outbox/kafka.ts')
const { toWebhook } = await import('../../examples/outbox/webhook.ts')

/** Numbers the distinct UUIDs from 1, and returns any other value unchanged. */
function numberUuids(): (key: unknown) => unknown {
  const uuids = new Set<unknown>()
  return key => (/^[0-9a-f-]{36}$/.test(String(key)) ? [...uuids.add(key)].indexOf(key) + 1 : key)
}

/** No HTTP header can hold the id of this order. */
async function placeOrder(handler: ReturnType<typeof toKafka>): Promise<void> {
  const options = { nodes: 1, partitions: 1, aggregates: [orderKeptFor('1d')], handlers: [handler] }
  await using cluster = await createTestCluster(options)
  await cluster.nodes[0].execute('order', 'Łukasz', { type: 'Placed+Paid', data: {} })
  await cluster.advance('5s')
}

t.test('a webhook that fails gets the event again, signed and with the same key', async t => {
  const received: unknown[] = []
  const numberOf = numberUuids()
  const server = createServer(async (request, response) => {
    const body = await text(request)
    const isSigned =
      request.headers['x-signature'] === createHmac('sha256', 'secret').update(body).digest('hex')
    received.push([numberOf(request.headers['idempotency-key']), JSON.parse(body).type, isSigned])
    response.writeHead(received.length === 1 ? 503 : 204, { connection: 'close' }).end()
  }).listen(0, '127.0.0.1')
  t.teardown(() => server.close())
  await once(server, 'listening')
  await placeOrder(toWebhook(`http://127.0.0.1:${(server.address() as AddressInfo).port}/`, 'secret'))
  t.same(received, [
    [1, 'Placed', true],
    [1, 'Placed', true],
    [2, 'Paid', true],
  ])
})

t.test('a Kafka message whose acknowledgement is lost is repeated before the next one', async t => {
  const sent: unknown[] = []
  const numberOf = numberUuids()
  const producer: Producer = {
    async send({ topic, messages }) {
      for (const { key, value, headers } of messages)
        sent.push([topic, key, numberOf(headers['idempotency-key']), JSON.parse(value).type])
      if (sent.length === 1) throw new Error('the acknowledgement was lost')
    },
  }
  await placeOrder(toKafka(producer, 'events'))
  t.same(sent, [
    ['events', 'order/Łukasz', 1, 'Placed'],
    ['events', 'order/Łukasz', 1, 'Placed'],
    ['events', 'order/Łukasz', 2, 'Paid'],
  ])
})
