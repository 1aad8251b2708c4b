// A mock behind a socket can call the test cluster while the application waits for its answer.
import { once } from 'node:events'
import { createServer, get } from 'node:http'
import type { AddressInfo } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import t, { type Test } from 'tap'
import { defineActivity, defineHandler, defineRoute } from '../../src/index.ts'
import { createTestCluster, type TestCluster } from '../../src/testing/index.ts'
import { note, write } from './cluster-application.ts'

/** Returns a function that calls the mock over loopback. */
async function startMock(t: Test, serve: () => Promise<unknown>): Promise<() => Promise<unknown>> {
  const server = createServer((_request, response) => void serve().then(() => response.end(), t.error))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => server.close().closeAllConnections())
  const { port } = server.address() as AddressInfo
  return () =>
    once(
      get({ host: '127.0.0.1', port, agent: false }, answer => answer.resume()),
      'close',
    )
}

t.test('a mock delivers webhooks and calls a node before it answers an activity', async t => {
  const steps: string[] = []
  /** Real I/O, which takes no virtual time. */
  async function io(step: string): Promise<void> {
    const before = cluster.now().getTime()
    await sleep(5)
    steps.push(`${step} took ${cluster.now().getTime() - before} ms`)
  }
  const callProvider = await startMock(t, async () => {
    await cluster.fetch('/webhook', { method: 'POST' })
    await cluster.waitFor(cluster.fetch('/webhook', { method: 'POST' }))
    await write(cluster.nodes[0], 'early')
    await io('the provider')
  })
  const webhook = defineRoute({
    method: 'POST',
    path: '/webhook',
    access: 'anyone',
    handle: () => io('the webhook').then(() => new Response()),
  })
  const checkout = defineActivity({
    name: 'checkout',
    async handle({ aggregate }) {
      if (aggregate.id === 'order') await callProvider()
      else steps.push('the command of the provider is handled')
    },
  })
  const cluster: TestCluster<1> = await createTestCluster({
    aggregates: [note],
    handlers: [checkout],
    routes: { webhook },
    ioTimeoutMs: 15_000,
  })
  t.teardown(() => cluster.close())
  await write(cluster.nodes[0], 'order')
  await cluster.settle()
  t.same(steps.toSorted(), [
    'the command of the provider is handled',
    'the provider took 0 ms',
    'the webhook took 0 ms',
    'the webhook took 0 ms',
  ])
})

t.test("the test's own calls still wait for the I/O of a handler", async t => {
  const started = Promise.withResolvers<void>()
  let tookMs: number | undefined
  const slow = defineHandler({
    name: 'slow',
    async handle({ aggregate }) {
      if (aggregate.id !== 'first') return
      const before = cluster.now().getTime()
      started.resolve()
      await sleep(30)
      tookMs = cluster.now().getTime() - before
    },
  })
  const cluster: TestCluster<1> = await createTestCluster({
    aggregates: [note],
    handlers: [slow],
    ioTimeoutMs: 15_000,
  })
  t.teardown(() => cluster.close())
  const [a] = cluster.nodes
  await Promise.all([write(a, 'first'), cluster.waitFor(started.promise)])
  await sleep(1)
  await Promise.all([write(a, 'second'), write(a, 'third'), cluster.settle()])
  t.equal(tookMs, 0)
})

t.test(
  'a mock server that sleeps lets its call time out, while the I/O of other calls takes no time',
  async t => {
    const steps: string[] = []
    let requests = 0
    const callProvider = await startMock(t, async () => {
      requests += 1
      if (requests === 1) await cluster.sleep('3s')
    })
    const charge = defineActivity({
      name: 'charge',
      timeoutMs: 1000,
      async handle({ aggregate: { id } }, { signal }) {
        signal.addEventListener(
          'abort',
          () => steps.includes(`${id} succeeds`) || steps.push(`${id} times out`),
        )
        await (id === 'slow' ? callProvider() : sleep(50))
        if (!signal.aborted) steps.push(`${id} succeeds`)
      },
    })
    const cluster: TestCluster<1> = await createTestCluster({
      aggregates: [note],
      handlers: [charge],
      ioTimeoutMs: 15_000,
    })
    t.teardown(() => cluster.close())
    await Promise.all(['other', 'slow'].map(id => write(cluster.nodes[0], id)))
    await cluster.advance('1m')
    t.same(steps, ['other succeeds', 'slow times out', 'slow succeeds'])
  },
)

for (const [when, handleWith] of [
  ['after', (ask, load) => ask().then(load)],
  ['during', (ask, load) => Promise.all([ask(), load()])],
] as const)
  t.test(`calls can load ${when} the sleep of a mock server, whichever it answers first`, async t => {
    const delays = ['1s', '3s', '2s']
    const callProvider = await startMock(t, () => cluster.sleep(delays.shift()))
    const finished: string[] = []
    const ask = defineActivity({
      name: 'ask',
      async handle({ aggregate: { id } }, { load }) {
        await handleWith(callProvider, () => load(note, id))
        finished.push(id)
      },
    })
    const cluster: TestCluster<1> = await createTestCluster({
      aggregates: [note],
      handlers: [ask],
      ioTimeoutMs: 15_000,
    })
    t.teardown(() => cluster.close())
    const ids = ['first', 'second', 'third']
    await Promise.all(ids.map(id => write(cluster.nodes[0], id)))
    await cluster.advance('10s')
    t.same(finished.toSorted(), ids)
  })
