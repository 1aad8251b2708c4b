// The time that a test cluster skips passes for rate limits, timeouts, sleeps and, on request, all retries.
import t, { type Test } from 'tap'
import {
  after,
  defineAggregate,
  defineHandler,
  defineProcess,
  defineQuery,
  defineWorkflow,
} from '../../src/index.ts'
import { createTestCluster } from '../../src/testing/index.ts'
import { charge, ids, order, pay, payAll, record, recordUnknown, seenBy } from '../readers/activity/orders.ts'
import { captureFieldWarnings } from '../support/field-warnings.ts'

async function startWith(t: Test, handler, options = {}) {
  const cluster = await createTestCluster({
    aggregates: [order],
    handlers: [handler],
    partitions: 1,
    ...options,
  })
  t.teardown(() => cluster.close())
  return cluster
}

const ordered = options => defineHandler({ name: 'mail', filter: { eventTypes: ['Pay'] }, ...options })

for (const [kind, define] of Object.entries({ activity: charge, 'ordered handler': ordered }))
  t.test(`the rate limit of an ${kind} admits its calls during one long advance`, async t => {
    let calls = 0
    const handle = (): void => {
      calls += 1
    }
    const cluster = await startWith(t, define({ rateLimit: '2/h', handle }))
    await payAll(cluster.nodes[0], ids(30))
    const before = cluster.steps()
    await cluster.advance('615m')
    t.equal(calls, 21)
    t.ok(cluster.steps() - before < 5000, `${cluster.steps() - before} steps`)
  })

t.test('a mock that sleeps for hours returns at its time', async t => {
  const hours: number[] = []
  const cluster = await startWith(
    t,
    ordered({
      timeoutMs: 86_400_000,
      async handle({ time }) {
        await cluster.sleep('5h')
        hours.push(Math.round((cluster.now().getTime() - Date.parse(time)) / 36_000) / 100)
      },
    }),
  )
  await payAll(cluster.nodes[0], ids(3))
  await cluster.advance('12h')
  t.same(hours, [5, 10])
  t.ok(cluster.steps() < 5000, `${cluster.steps()} steps`)
})

t.test(
  'a provider that never answers is called as often as in production, and costs a few steps per call',
  async t => {
    let calls = 0
    const activity = charge({
      timeoutMs: 30_000,
      giveUpAfter: '2h',
      onGiveUp: recordUnknown,
      handle() {
        calls += 1
        return cluster.waitFor(new Promise(() => {}))
      },
    })
    const cluster = await startWith(t, activity, { nodes: 3 })
    await pay(cluster.nodes[0], 'a')
    const before = cluster.steps()
    await cluster.advance('3h')
    t.same(await seenBy(cluster.nodes[0], 'a'), ['Pay', 'Unknown expired'])
    // Each attempt takes its timeout and a backoff, which reaches 30 s after nine attempts.
    t.equal(calls, 124)
    t.ok(cluster.steps() - before < 100 * calls, `${cluster.steps() - before} steps`)
  },
)

t.test(
  'exactRetries retries a failing handler every 30 s, and the default thins its retries out',
  async t => {
    async function countCalls(options): Promise<number> {
      let calls = 0
      function handle(): never {
        calls += 1
        throw new Error('down')
      }
      const cluster = await startWith(t, ordered({ handle }), options)
      await pay(cluster.nodes[0], 'a')
      await cluster.advance('1h')
      return calls
    }
    t.equal(await countCalls({ exactRetries: true }), 128)
    t.ok((await countCalls({})) < 20)
    await t.rejects(createTestCluster({ exactRetries: 'yes' }), {
      code: 'INVALID_ARGUMENT',
      message: /exactRetries/,
    })
  },
)

t.test('a skip does not pass the deadline of an event that waits for the rate limit', async t => {
  const activity = charge({ rateLimit: '1/h', giveUpAfter: '10m', onGiveUp: recordUnknown })
  const reminder = defineProcess({
    name: 'reminder',
    emptyState: {},
    filter: { eventTypes: ['Pay'] },
    correlate: ({ aggregate }) => aggregate.id,
    react: (_, { aggregate }) => [after('30m', record(aggregate.id, undefined, 'Remind'))],
  })
  await using cluster = await createTestCluster({
    aggregates: [order],
    handlers: [activity],
    processes: [reminder],
  })
  const [node] = cluster.nodes
  for (const id of ['o1', 'o2']) await pay(node, id)
  await cluster.advance('2h')
  t.same(await seenBy(node, 'o2'), ['Pay', 'Unknown expired', 'Remind'])
})

t.test('a killed node starts no further call when its running one ends', async t => {
  const calls = []
  async function handle({ aggregate }) {
    calls.push(aggregate.id)
    await cluster.sleep('300ms')
  }
  await using cluster = await createTestCluster({
    aggregates: [order],
    handlers: [charge({ concurrency: 1, handle })],
  })
  for (const id of ids(3)) await pay(cluster.nodes[0], id)
  await cluster.sleep('50ms')
  cluster.kill('a')
  await cluster.advance('1m')
  t.same(calls, ['o0'])
})

t.test('advance warns once of a command that keeps failing', async t => {
  const warnings = captureFieldWarnings(t, 'GLYN_FAILING')
  const fine = defineAggregate({
    type: 'fine',
    emptyState: {},
    handle: () => JSON.parse('not a fine'),
    apply: state => state,
  })
  const dunning = defineWorkflow({
    name: 'dunning',
    filter: { aggregates: [order] },
    startOn: 'Pay',
    async run(_event, flow) {
      await flow.sleep('grace', '1d')
      await flow.send(fine, flow.id, { type: 'Charge', data: {} })
    },
  })
  await using cluster = await createTestCluster({ aggregates: [order, fine], processes: [dunning] })
  await pay(cluster.nodes[0], 'o-1')
  await cluster.advance('23h')
  t.strictSame(warnings, [])
  await cluster.advance('2h')
  await cluster.advance('1m')
  t.match(warnings, [/^workflow dunning has a failing run: o-1: "Charge fine\/o-1" has failed .*not a fine/])
})

t.test('advance warns of a handler that is failing, and not of one that has recovered', async t => {
  const warnings = captureFieldWarnings(t, 'GLYN_FAILING')
  let failuresLeft = 2
  const handle = (): void => {
    if (failuresLeft-- > 0) throw new Error('no route to the mail server')
  }
  const cluster = await startWith(t, ordered({ handle }))
  await pay(cluster.nodes[0], 'o-1')
  await cluster.advance('1m')
  t.strictSame(warnings, [])
  failuresLeft = 1000
  await pay(cluster.nodes[0], 'o-2')
  await cluster.advance('2s')
  t.match(warnings, [/^handler mail is retrying: no route to the mail server/])
})

t.test('settle names the error of a query, and a query that has recovered causes no warning', async t => {
  const warnings = captureFieldWarnings(t, 'GLYN_FAILING')
  const failing = { is: true }
  const paid = defineQuery({
    name: 'paid',
    init() {},
    handle() {
      if (failing.is) throw new Error('one hiccup')
    },
  })
  await using cluster = await createTestCluster({ aggregates: [order], queries: [paid], nodes: 1 })
  await pay(cluster.nodes[0], 'o-1')
  await t.rejects(cluster.settle(), { message: /query paid has not caught up \(.*one hiccup/ })
  failing.is = false
  await cluster.settle()
  await cluster.nodes[0].queries.pause('paid')
  await cluster.advance('1s')
  t.strictSame(warnings, [])
})
