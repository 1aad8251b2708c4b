// The claims desk on a test cluster. The services answer on loopback, and days pass in virtual time.
import assert from 'node:assert/strict'
import test, { type TestContext } from 'node:test'
import { createTestCluster, type TestClusterOptions } from 'glyn-node/testing'
import claim from '../config/aggregates/claim.ts'
import policy from '../config/aggregates/policy.ts'
import settle from '../config/processes/settle.ts'
import { startMockServices } from '../mock-services.ts'

const text = 'A pipe burst in my kitchen.'

/** Submits a claim against a cover of 1,000 cents, and lets the model assess it. */
async function submit(t: TestContext, fields: object = {}, options: TestClusterOptions = {}) {
  const services = await startMockServices()
  t.after(() => services[Symbol.asyncDispose]())
  process.env['SERVICES_URL'] = services.url
  const cluster = await createTestCluster({
    configDirectory: new URL('../config', import.meta.url),
    ...options,
  })
  t.after(() => cluster.close())
  const [node] = cluster.nodes
  await node.execute(policy, 'home', { type: 'Issue', data: { cents: 1000 } })
  const data = { person: 'p-1', policy: 'home', cents: 400, text, iban: 'DE01', ...fields }
  await node.execute(claim, 'c-1', { type: 'Submit', data })
  await cluster.advance('10s')
  return {
    cluster,
    node,
    services,
    async approve() {
      for (const by of ['bob', 'eve']) await node.execute(claim, 'c-1', { type: 'Approve', data: { by } })
    },
    end: async () => (await node.processes.waitForEnd(settle.name, 'c-1')).state,
    status: async () => (await node.loadAggregate(claim, 'c-1')).state.status,
    cover: async () => (await node.loadAggregate(policy, 'home')).state.coverCents,
    lastEvent: async () => (await node.loadEvents(claim, 'c-1')).at(-1)?.type,
  }
}

test('two approvers get a claim paid, and the nightly report counts it', async t => {
  const { cluster, services, approve, end, cover } = await submit(t)
  await approve()
  assert.deepEqual(await end(), { status: 'finished', result: { payment: 'payment-1' } })
  assert.deepEqual(services.payments, [{ claim: 'c-1', iban: 'DE01', cents: 400 }])
  assert.equal(await cover(), 600)
  await cluster.advance('1d')
  assert.deepEqual(services.mails, ['management: [{"status":"paid","claims":1,"cents":400}]'])
  await cluster.verifyQueries()
})

test('a claim above the cover is declined', async t => {
  const { end, status, cover } = await submit(t, { cents: 1001 })
  assert.partialDeepStrictEqual(await end(), { status: 'failed', error: { code: 'not_covered' } })
  assert.deepEqual([await status(), await cover()], ['declined', 1000])
})

test('the approvers get a reminder after two days, and the claim is escalated after three', async t => {
  const { cluster, services, approve, end, lastEvent } = await submit(t)
  await cluster.advance('2d')
  assert.ok(services.mails.includes('approvers: Claim c-1 is due tomorrow.'))
  assert.equal(await lastEvent(), 'Assessed')
  await cluster.advance('1d')
  assert.equal(await lastEvent(), 'Escalated')
  await approve()
  assert.equal((await end())?.status, 'finished')
})

test('a withdrawal releases the cover', async t => {
  const { node, end, status, cover } = await submit(t)
  assert.equal(await cover(), 600)
  await node.execute(claim, 'c-1', { type: 'Withdraw', data: {} })
  assert.partialDeepStrictEqual(await end(), { status: 'failed', error: { code: 'cancelled' } })
  assert.deepEqual([await status(), await cover()], ['withdrawn', 1000])
})

test('a payout that bounces goes to the corrected account', async t => {
  const { cluster, node, services, approve, end } = await submit(t, { iban: 'DE01-closed' })
  await approve()
  await cluster.settle()
  assert.deepEqual(services.mails, ['p-1: The payout of claim c-1 has bounced.'])
  await node.execute(claim, 'c-1', { type: 'CorrectAccount', data: { iban: 'DE02' } })
  await end()
  assert.deepEqual(services.payments, [{ claim: 'c-1', iban: 'DE02', cents: 400 }])
})

test('a payout with an unknown outcome keeps the cover, and is escalated', async t => {
  const keys = new Set<string>()
  const { cluster, approve, end, cover, lastEvent } = await submit(t, undefined, {
    steps: {
      settle: {
        'pay 1'({ idempotencyUuid }) {
          keys.add(idempotencyUuid)
          throw new Error('The bank does not answer.')
        },
      },
    },
  })
  await approve()
  await cluster.advance('21h')
  assert.partialDeepStrictEqual(await end(), { error: { code: 'expired', isOutcomeUnknown: true } })
  assert.deepEqual([keys.size, await cover(), await lastEvent()], [1, 600, 'Escalated'])
})

test("an erasure removes the claimant's text and the model's summary", async t => {
  const { cluster, approve, end } = await submit(t)
  await approve()
  await end()
  assert.partialDeepStrictEqual(
    new Set(await cluster.verifyErasure('p-1')),
    new Set([text, 'The claimant is credible.']),
  )
})
