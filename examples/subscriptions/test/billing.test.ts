// Tests who may change a subscription, and how its invoices are paid.
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import test from 'node:test'
import { createTestCluster, givenUser } from 'glyn-node/testing'
import { sign } from '../config/_webhook-signature.ts'
import organisation from '../config/aggregates/organisation.ts'
import subscription from '../config/aggregates/subscription.ts'
import invoices from '../config/queries/invoices.ts'
import plans from '../config/queries/plans.ts'
import users from '../config/users.ts'

test('only an administrator manages the subscription, and no user writes or settles invoices', () => {
  const signIn = (sub: string) =>
    givenUser(users, { sub }).withState(organisation, 'acme', {
      members: { ann: 'admin', bob: 'member' },
      invitations: [],
    })
  const [ann, bob] = [signIn('ann'), signIn('bob')]
  ann.may.execute(subscription, 'acme', 'ChangePlan')
  ann.mayNot.execute(subscription, 'acme', 'Bill')
  ann.mayNot.execute(subscription, 'acme', 'BillChange')
  ann.mayNot.execute(subscription, 'acme', 'Pay')
  ann.mayNot.execute(subscription, 'globex', 'Cancel')
  ann.mayNot.query(invoices, 'list', { customer: 'globex' })
  bob.mayNot.execute(subscription, 'acme', 'ChangePlan')
  bob.mayNot.query(invoices, 'list', { customer: 'acme' })
})

test('a customer who cancels and returns pays for each month once', async t => {
  const configDirectory = new URL('../config', import.meta.url)
  const cluster = await createTestCluster({ configDirectory, startTime: '2026-01-31T12:00:00Z' })
  t.after(() => cluster.close())
  const [node] = cluster.nodes
  const subscribe = () => node.execute(subscription, 'acme', { type: 'Subscribe', data: { plan: 'pro' } })
  await subscribe()
  // The customer returns at once, on February 27, on the billing day February 28, and on April 9.
  for (const absence of ['1ms', '27d', '1d', '40d'] as const) {
    await node.execute(subscription, 'acme', { type: 'Cancel' })
    await cluster.advance(absence)
    await subscribe()
  }
  // A return within the month keeps the billing day.
  await node.execute(subscription, 'acme', { type: 'Cancel' })
  await cluster.advance('10d')
  await subscribe()
  await cluster.advance('25d')
  const list = await node.query(invoices, 'list', { customer: 'acme' })
  assert.deepEqual(
    list.map(({ period }) => period),
    ['2026-01-31', '2026-02-28', '2026-04-09', '2026-05-09'],
  )
})

test('an upgrade is billed for the rest of the month, and only once', async t => {
  const configDirectory = new URL('../config', import.meta.url)
  const cluster = await createTestCluster({ configDirectory, startTime: '2026-04-01T12:00:00Z' })
  t.after(() => cluster.close())
  const [node] = cluster.nodes
  const choose = (type: 'Subscribe' | 'ChangePlan', plan: 'basic' | 'pro') =>
    node.execute(subscription, 'acme', { type, data: { plan } })
  await choose('Subscribe', 'basic')
  for (const plan of ['pro', 'basic', 'pro', 'basic'] as const) await choose('ChangePlan', plan)
  // The customer cancels Basic on May 17, and returns at once with Pro.
  await cluster.advance('46d')
  await node.execute(subscription, 'acme', { type: 'Cancel' })
  await choose('Subscribe', 'pro')
  await cluster.advance('20d')
  const list = await node.query(invoices, 'list', { customer: 'acme' })
  assert.deepEqual(
    list.map(({ period, plan, cents }) => `${period} ${plan} ${cents}`),
    [
      '2026-04-01 basic 1200',
      '2026-04-01 pro 2300',
      '2026-05-01 basic 1200',
      '2026-05-17 pro 1113',
      '2026-06-01 pro 3500',
    ],
  )
  assert.deepEqual((await node.query(plans, 'current', { org: 'acme' })).current, {
    plan: 'pro',
    cents: 3500,
    billedPlan: 'pro',
    billedUntil: '2026-07-01',
    openInvoices: 5,
  })
})

test('only a signed webhook pays an invoice, and a repeated one pays it once', async t => {
  const cluster = await createTestCluster({
    configDirectory: new URL('../config', import.meta.url),
  })
  t.after(() => cluster.close())
  const [node] = cluster.nodes
  await node.execute(subscription, 'acme', { type: 'Subscribe', data: { plan: 'pro' } })
  await cluster.settle()
  const paid = (cents: number) =>
    JSON.stringify({ type: 'invoice.paid', data: { customer: 'acme', invoice: 1, cents } })
  const deliver = async (body: string, headers: Record<string, string>) =>
    (await cluster.fetch('/webhooks/payments', { method: 'POST', body, headers })).status
  const body = paid(3500)

  process.env['WEBHOOK_SECRET'] = randomBytes(32).toString('base64')
  const ofAnotherSecret = sign('event-1', body)
  process.env['WEBHOOK_SECRET'] = ''
  assert.equal(await deliver(body, ofAnotherSecret), 500)
  process.env['WEBHOOK_SECRET'] = randomBytes(32).toString('base64')
  for (const headers of [
    {},
    ofAnotherSecret,
    sign('event-1', paid(1)),
    sign('event-1', body, Date.now() - 600_000),
  ])
    assert.equal(await deliver(body, headers), 401)

  const logged = t.mock.method(console, 'error', () => {})
  assert.equal(await deliver(paid(1), sign('too-little', paid(1))), 422)
  assert.equal(await deliver(body, sign('event-1', body)), 200)
  assert.equal(await deliver(body, sign('event-1', body)), 200)
  assert.equal(await deliver(body, sign('second-payment', body)), 422)
  assert.equal(logged.mock.callCount(), 2)
  const events = await node.loadEvents(subscription, 'acme')
  assert.deepEqual(
    events.map(({ type }) => type),
    ['Subscribed', 'Billed', 'Paid'],
  )
})
