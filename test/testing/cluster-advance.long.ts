// With exact retries and no faults, it makes no difference whether a test advances the clock at once or in small steps.
import * as fc from 'fast-check'
import t from 'tap'
import { after, defineHandler, defineProcess } from '../../src/index.ts'
import { createTestCluster } from '../../src/testing/index.ts'
import { charge, order, pay, record, recordUnknown, seenBy } from '../readers/activity/orders.ts'
import { seed } from '../support/seed.ts'

t.setTimeout(600_000)
const totalMinutes = 120

/** The durations are apart by more than the second that an `advance` may add, so no two of them race within an order. */
const scenarios = fc.record({
  rateLimit: fc.constantFrom(undefined, '10/m', '45/h', '1/h'),
  orders: fc.array(
    fc.record({
      failures: fc.constantFrom(0, 3, 20, 1000),
      sleep: fc.constantFrom('1ms', '7s', '10m'),
      mailFailures: fc.constantFrom(0, 12, 70),
    }),
    { minLength: 1, maxLength: 3 },
  ),
  stepMinutes: fc.constantFrom(1, 5, 24),
})

/** Returns the events of each order, which include the number of attempts that its calls took. */
async function run({ rateLimit, orders }, stepMinutes: number): Promise<unknown> {
  const activity = charge({
    ...(rateLimit === undefined ? {} : { rateLimit }),
    timeoutMs: 20_000,
    giveUpAfter: '50m',
    onGiveUp: recordUnknown,
    async handle({ aggregate, data }, { attempt }) {
      await cluster.sleep(data.sleep)
      if (attempt <= data.failures) throw new Error('down')
      return record(aggregate.id, attempt)
    },
  })
  const mail = defineHandler({
    name: 'mail',
    filter: { eventTypes: ['Pay'] },
    async handle({ aggregate, data }, { attempt }) {
      if (attempt <= data.mailFailures) throw new Error('down')
      await cluster.nodes[0].execute(order, `mail-${aggregate.id}`, { type: 'Sent', data: { note: attempt } })
    },
  })
  const reminder = defineProcess({
    name: 'reminder',
    emptyState: {},
    filter: { eventTypes: ['Pay'] },
    correlate: ({ aggregate }) => aggregate.id,
    react: (_, { aggregate }) => [after('95m', record(aggregate.id, undefined, 'Remind'))],
  })
  const definitions = { aggregates: [order], handlers: [activity, mail], processes: [reminder] }
  await using cluster = await createTestCluster({ ...definitions, exactRetries: true, partitions: 2 })
  const [node] = cluster.nodes
  for (const [index, data] of orders.entries()) await pay(node, `o${index}`, data)
  for (let minutes = 0; minutes < totalMinutes; minutes += stepMinutes)
    await cluster.advance(`${stepMinutes}m`)
  const seen = []
  for (const index of orders.keys())
    seen.push(await seenBy(node, `o${index}`), await seenBy(node, `mail-o${index}`))
  return seen
}

t.test('one advance and many small ones give each aggregate the same commands and outcomes', async t => {
  const property = fc.asyncProperty(scenarios, async scenario => {
    const atOnce = await run(scenario, totalMinutes)
    t.match(atOnce[0], ['Pay', /^(Record|Unknown)/, 'Remind'])
    t.strictSame(await run(scenario, scenario.stepMinutes), atOnce, JSON.stringify(scenario))
  })
  await fc.assert(property, { seed, numRuns: 8 })
})
