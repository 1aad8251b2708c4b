// Whole orders in an aged shop: a new customer with encrypted data orders and pays, the process manager confirms, the
// handler gets its event, and a workflow ships. The workflow comes with a new release, so the history stays that of the
// other loads, which earlier releases can open.
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { percentile } from '../measure.ts'
import { inMs, plain } from '../report/figures.ts'
import { measureLoad, sendAll } from './loads.ts'
import { type Shop, type ShopNode, startSettled, writeRelease } from './shop-node.ts'
import { payloadOf, perStep } from './workload.ts'

/** The step reads personal data, so the run is encrypted. */
const workflow = `import { defineWorkflow } from 'glyn-node'
import customer from '../aggregates/customer.ts'
import order from '../aggregates/order.ts'

export default defineWorkflow({
  name: 'delivery',
  filter: { aggregateTypes: ['order'], eventTypes: ['Placed', 'Confirmed'] },
  startOn: 'Placed',
  async run({ data }, flow) {
    await flow.waitFor('Confirmed', { timeout: '3d' })
    const label = await flow.step('label', async ({ load }) => (await load(customer, data.customer)).state.city)
    await flow.send(order, flow.id, { type: 'Ship', data: {} })
    return { label }
  },
})`

/** The clients send these. The process manager and the workflow send one more each. */
const commandsPerOrder = 4
const expectedEvents = ['Placed', 'Paid', 'Confirmed', 'Shipped', 'Delivered']
const runTimeoutMs = 60_000

/** Throws unless each order has all its events exactly once, and the read models agree. */
async function verify(
  shop: Shop,
  node: ShopNode,
  orders: readonly { id: string; customer: string }[],
): Promise<void> {
  const unchecked = orders.values()
  await sendAll(orders.length, async () => {
    const { id, customer } = unchecked.next().value ?? assert.fail('no order is left')
    const lines = (await node.call(`/v1/aggregates/order/${id}/events`)).trim().split('\n')
    assert.deepEqual(
      lines.map(line => JSON.parse(line).type),
      expectedEvents,
    )
    assert.partialDeepStrictEqual(await node.client.call(`/v1/queries/orders/get?id=${id}`), {
      customer,
      status: 'Delivered',
    })
    assert.partialDeepStrictEqual(await node.client.call(`/v1/queries/customers/get?id=${customer}`), {
      email: `${customer}@example.org`,
    })
  })
  const n = shop.steps * (perStep.orders - perStep.openOrders) + orders.length
  assert.deepEqual(await node.get('/v1/queries/sales/get?id=Confirmed'), { n })
}

/** The figures count the commands of the clients. A cluster that an earlier release has seeded cannot run the workflow yet. */
export async function wholeOrders(shop: Shop) {
  const config = writeRelease(shop, 'config', { 'processes/delivery.js': workflow })
  const node = await startSettled(shop, { config })
  const orders: { id: string; customer: string }[] = []
  let latencies: number[] = []

  async function send(aggregate: string, command: string, fields: object = {}): Promise<void> {
    const body = { command, data: payloadOf(aggregate + command, fields), commandId: randomUUID() }
    const sentMs = performance.now()
    await node.client.call(`/v1/aggregates/${aggregate}/commands`, body)
    latencies.push(performance.now() - sentMs)
  }

  async function order(): Promise<void> {
    const [id, customer] = [randomUUID(), randomUUID()]
    const number = orders.push({ id, customer })
    const city = `City ${number}`
    await send(`customer/${customer}`, 'Register', {
      name: `Customer ${number}`,
      email: `${customer}@example.org`,
      city,
    })
    await send(`order/${id}`, 'Place', { customer, sku: `sku-${number % 4999}` })
    await send(`order/${id}`, 'Pay')
    const end = await node.client.call(
      `/v1/processes/delivery/instances/${id}/wait?timeoutMs=${runTimeoutMs}`,
    )
    assert.partialDeepStrictEqual(end, { state: { status: 'finished', result: { label: city } } })
    await send(`order/${id}`, 'Deliver')
  }

  const count = shop.commands / commandsPerOrder / 4
  const figures = await measureLoad(shop, node, { count, send: order, commandsEach: commandsPerOrder })
  await verify(shop, node, orders)
  // The earlier ones belong to the warm-up.
  latencies = latencies.slice(-count * commandsPerOrder).sort((a, b) => a - b)
  return {
    ...figures,
    p99: inMs(percentile(latencies, 0.99)),
    'orders per second': plain(figures['per second'].value / commandsPerOrder),
    'p99 of an order': figures.p99,
  }
}
