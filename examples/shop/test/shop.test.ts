// The whole shop on a test cluster, with the mock provider on virtual time.
import assert from 'node:assert/strict'
import test, { type TestContext } from 'node:test'
import { createTestCluster } from 'glyn-node/testing'
import order from '../config/aggregates/order.ts'
import show from '../config/aggregates/show.ts'
import { createCharge } from '../config/handlers/charge.ts'
import { createReconcile } from '../config/handlers/reconcile.ts'
import { createRefund } from '../config/handlers/refund.ts'
import seats from '../config/queries/seats.ts'
import tickets from '../config/queries/tickets.ts'
import { createPayments } from '../payments.ts'
import { type Charge, createMockProvider } from '../provider/mock-provider.ts'
import { recordWebhook } from '../webhook.ts'

async function openShop(t: TestContext, options: { readonly nodes?: 1 | 3; readonly seats?: string[] } = {}) {
  // Each test decides when the webhooks arrive.
  const webhooks: Charge[] = []
  const provider = createMockProvider({
    sleep: (ms): Promise<void> => cluster.sleep(`${ms}ms`),
    notify: charge => webhooks.push(charge),
  })
  const payments = createPayments(provider.post)
  const cluster = await createTestCluster({
    nodes: options.nodes ?? 1,
    configDirectory: new URL('../config', import.meta.url),
    handlers: [createCharge(payments), createReconcile(payments), createRefund(payments)],
  })
  t.after(() => cluster.close())
  const [node] = cluster.nodes
  const data = { title: 'Hamlet', seats: options.seats ?? ['A1', 'A2', 'A3'], cents: 2500 }
  await node.execute(show, 'hamlet', { type: 'ScheduleShow', data })

  const hold = (id: string, seats: string[]) =>
    node.execute(order, id, {
      type: 'HoldSeats',
      data: { show: 'hamlet', customer: 'ann', seats, cents: 2500 * seats.length },
    })
  const pay = (id: string, card: string) => node.execute(order, id, { type: 'Pay', data: { card } })
  return {
    cluster,
    node,
    provider,
    webhooks,
    hold,
    pay,
    async buy(id: string, seat: string, card: string): Promise<void> {
      assert.equal((await hold(id, [seat])).type, 'accepted')
      assert.equal((await pay(id, card)).type, 'accepted')
    },
    cancel: () => node.execute(show, 'hamlet', { type: 'CancelShow' }),
    statusOf: async (id: string) => (await node.loadAggregate(order, id)).state.status,
    historyOf: async (id: string) => (await node.loadEvents(order, id)).map(({ type }) => type),
    async seatMap(): Promise<string[]> {
      const map = await node.query(seats, 'map', { show: 'hamlet' }, { after: await node.heads() })
      return map?.seats.map(({ status }) => status) ?? []
    },
  }
}

const paid = ['SeatsHeld', 'PaymentRequested', 'PaymentRecorded']

test('seats are held for one order, and are free again after ten minutes', async t => {
  const { cluster, hold, pay, seatMap } = await openShop(t)
  await hold('o-1', ['A1', 'A2'])
  await cluster.advance('9m')
  assert.partialDeepStrictEqual(await hold('o-2', ['A2', 'A3']), { type: 'rejected', code: 'claimed' })
  assert.deepEqual(await seatMap(), ['held', 'held', 'free'])

  await cluster.advance('2m')
  assert.partialDeepStrictEqual(await pay('o-1', 'ok'), { type: 'rejected', code: 'not_held' })
  assert.equal((await hold('o-2', ['A2', 'A3'])).type, 'accepted')
  assert.deepEqual(await seatMap(), ['free', 'held', 'held'])
})

for (const card of ['ok', 'slow', 'flaky', 'timeout'])
  test(`the card "${card}" is charged once, and its two webhooks change nothing`, async t => {
    const { cluster, node, provider, webhooks, buy, historyOf, seatMap } = await openShop(t)
    await buy('o-1', 'A1', card)
    await cluster.advance('30s')
    assert.deepEqual(await historyOf('o-1'), paid)
    assert.equal(webhooks.length, 2)
    for (const webhook of webhooks) assert.equal((await recordWebhook(node, webhook)).type, 'accepted')
    await cluster.advance('15m')
    assert.deepEqual(await historyOf('o-1'), paid)
    assert.equal(provider.charges.size, 1)
    assert.deepEqual(await seatMap(), ['sold', 'free', 'free'])
  })

test('a webhook can arrive before the answer, and a hanging call delays no other customer', async t => {
  const { cluster, node, webhooks, buy, statusOf, historyOf } = await openShop(t)
  await buy('o-1', 'A1', 'timeout')
  await buy('o-2', 'A2', 'ok')
  await cluster.advance('1s')
  assert.deepEqual([await statusOf('o-1'), await statusOf('o-2')], ['paying', 'paid'])
  for (const webhook of webhooks) await recordWebhook(node, webhook)
  assert.equal(await statusOf('o-1'), 'paid')
  await cluster.settle()
  assert.deepEqual(await historyOf('o-1'), paid)
  assert.deepEqual((await node.status()).problems, [])
})

test('after a decline, the customer sees the reason and can pay with another card', async t => {
  const { cluster, node, provider, buy, pay } = await openShop(t)
  const myTickets = () => node.query(tickets, 'ofCustomer', { customer: 'ann' })
  await buy('o-1', 'A1', 'declined')
  await cluster.settle()
  assert.partialDeepStrictEqual(await myTickets(), [{ status: 'held', problem: 'The card was declined.' }])
  await pay('o-1', 'ok')
  await cluster.settle()
  assert.partialDeepStrictEqual(await myTickets(), [
    { id: 'o-1', seats: ['A1'], status: 'paid', problem: null },
  ])
  assert.deepEqual([...provider.charges.keys()], ['o-1/2'])
})

test('an unknown outcome keeps the seats until the provider says whether it has charged', async t => {
  const { cluster, node, provider, hold, pay, historyOf, seatMap } = await openShop(t)
  await node.handlers.pause('reconcile')
  await hold('charged', ['A1'])
  await hold('not-charged', ['A2'])
  await pay('charged', 'silent')
  await pay('not-charged', 'down')
  await cluster.advance('11m')
  assert.deepEqual(await seatMap(), ['held', 'held', 'free'])

  await node.handlers.resume('reconcile')
  await cluster.advance('10s')
  const unknown = ['SeatsHeld', 'PaymentRequested', 'PaymentOutcomeUnknown']
  assert.deepEqual(await historyOf('charged'), [...unknown, 'PaymentRecorded'])
  assert.deepEqual(await historyOf('not-charged'), [...unknown, 'PaymentFailed', 'HoldExpired'])
  assert.deepEqual([...provider.charges.keys()], ['charged/1'])
  assert.deepEqual(await seatMap(), ['sold', 'free', 'free'])
})

test('a payment that completes after the cancellation is refunded too', async t => {
  const { cluster, provider, buy, cancel, statusOf } = await openShop(t)
  await buy('o-1', 'A1', 'timeout')
  await cancel()
  await cluster.advance('1s')
  assert.equal(await statusOf('o-1'), 'paying')
  await cluster.advance('30s')
  assert.equal(await statusOf('o-1'), 'refunded')
  assert.deepEqual([...provider.refunds], ['ch-1'])
})

test('cancelling a show refunds each of 120 orders once, even if nodes crash', async t => {
  const all = Array.from({ length: 120 }, (_, index) => `S${index}`)
  const { cluster, node, provider, buy, cancel, historyOf } = await openShop(t, { nodes: 3, seats: all })
  await Promise.all(all.map(seat => buy(seat, seat, 'ok')))
  cluster.kill('b')
  await cluster.advance('10s')
  await cluster.restart('b')
  await cluster.advance('10s')
  await cancel()
  await cluster.advance('100ms')
  cluster.kill('c')
  await cluster.advance('20s')

  const histories = await Promise.all(all.map(historyOf))
  assert.deepEqual(
    histories,
    all.map(() => [...paid, 'RefundRequested', 'Refunded']),
  )
  assert.deepEqual([provider.charges.size, provider.refunds.size], [120, 120])
  assert.deepEqual(await node.processes.refused('activity.cancel-show'), [])
})
