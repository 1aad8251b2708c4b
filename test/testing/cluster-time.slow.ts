// A test cluster skips idle time, and the application sees all of that time pass.
import t from 'tap'
import { defineHandler, defineQuery } from '../../src/index.ts'
import { createTestCluster } from '../../src/testing/index.ts'
import { note, reminders, typesOf, write } from './cluster-application.ts'

const dayMs = 86_400_000
const application = { aggregates: [note], processes: [reminders] }
const idleQuery = defineQuery({ name: 'idle', needsEnded: false, init() {}, handle() {}, answer: {} })

for (const nodes of [1, 3] as const) {
  t.test(
    `28 days on ${nodes} nodes fire timers and schedules in order, in few steps and without alarms`,
    async t => {
      const fired: string[] = []
      const watcher = defineHandler({
        name: 'watcher',
        filter: { eventTypes: ['Reminded'] },
        handle: ({ aggregate, time }) => void fired.push(`${time.slice(0, 16)} ${aggregate.id}`),
      })
      const cluster = await createTestCluster({
        ...application,
        nodes,
        handlers: [watcher],
        queries: [idleQuery],
      })
      const [a] = cluster.nodes
      const termsOf = async () => (await a.status()).partitions.map(({ term }) => term)
      await write(a, 'daily', 'RemindDaily')
      for (const delay of ['28d', '36h', '90m', '29d']) await write(a, delay, 'RemindOnce', { delay })
      const terms = await termsOf()

      await cluster.advance('28d')

      const daily = Array.from(
        { length: 28 },
        (_, day) => `2026-01-${String(day + 1).padStart(2, '0')}T08:00 daily`,
      )
      const once = ['2026-01-01T01:30 90m', '2026-01-02T12:00 36h', '2026-01-29T00:00 28d']
      t.strictSame(fired, [...daily, ...once].sort())
      t.match(cluster.now().toISOString(), /^2026-01-29T00:00:0/)
      t.ok(cluster.steps() < 7500, `${cluster.steps()} steps`)
      t.strictSame(await termsOf(), terms, 'there was no election')
      for (const wait of ['0s', '15s']) {
        await cluster.sleep(wait)
        for (const node of cluster.nodes) t.strictSame((await node.status()).problems, [])
      }
      t.strictSame(
        cluster.logs.filter(line => !line.includes(' info ')),
        [],
      )
    },
  )

  t.test(`skipped time counts for keepFor on ${nodes} nodes`, async t => {
    const handlers = [defineHandler({ name: 'reader', handle() {} })]
    const cluster = await createTestCluster({
      ...application,
      nodes,
      handlers,
      queries: [idleQuery],
      partitions: 1,
    })
    const [a] = cluster.nodes
    await write(a, 'first', 'Close')
    await cluster.advance('1m')
    await write(a, 'second', 'Close')
    await cluster.advance('167h')
    t.strictSame([await typesOf(a, 'first'), await typesOf(a, 'second')], [['Close'], ['Close']])
    await cluster.advance('3h')
    t.strictSame(
      [await typesOf(a, 'first'), await typesOf(a, 'second')],
      [['glyn.Removed'], ['glyn.Removed']],
    )
    t.ok(cluster.steps() < 6000, `${cluster.steps()} steps`)
  })
}

t.test('leadership stays where it is when a new cluster is returned', async t => {
  const cluster = await createTestCluster({ ...application, nodes: 3 })
  const termsOf = async () => (await cluster.nodes[0].status()).partitions.map(({ term }) => term)
  const terms = await termsOf()
  await cluster.sleep('10s')
  t.strictSame(await termsOf(), terms)
})

t.test('events are removed at their time in the middle of a long advance', async t => {
  const cluster = await createTestCluster(application)
  const [a] = cluster.nodes
  await write(a, 'n', 'Close')
  await cluster.advance('28d')
  t.match(await a.loadEvents(note, 'n'), [{ type: 'glyn.Removed', time: /^2026-01-08T00:00/ }])
})

t.test('timers keep their time when their leader crashes, and the restarted node catches up', async t => {
  const cluster = await createTestCluster({ ...application, nodes: 3, startTime: '2030-05-01T00:00:00Z' })
  const [a, b] = cluster.nodes
  await write(a, 'n', 'RemindOnce', { delay: '20d' })
  await cluster.advance('10d')
  cluster.kill('a')
  await cluster.advance('18d')
  t.match(await b.loadEvents(note, 'n', { fromSequence: 2 }), [{ time: /^2030-05-21T00:00/ }])
  t.match((await b.status()).problems, [/\ba\b/], 'status reports the real fault')
  await cluster.restart('a')
  await cluster.advance('1h')
  t.strictSame((await a.status()).problems, [])
  t.ok(cluster.steps() < 50_000, `${cluster.steps()} steps`)
})

t.test(
  'retries run before time is skipped, and a handler that always fails does not stop the clock',
  async t => {
    const fail = (): never => {
      throw new Error('the mail server is down')
    }
    const parking = defineHandler({
      name: 'parking',
      onError: 'park',
      filter: { eventTypes: ['Write'] },
      handle: fail,
    })
    const cluster = await createTestCluster({
      ...application,
      handlers: [parking, { name: 'retrying', handle: fail }],
    })
    const [a] = cluster.nodes
    await write(a, 'n')
    await write(a, 'daily', 'RemindDaily')
    await cluster.advance('28d')
    t.match(await a.handlers.parked('parking'), [{ time: /^2026-01-01T00:0/ }])
    t.equal((await typesOf(a, 'daily')).length, 29)
    t.ok(cluster.steps() < 30_000, `${cluster.steps()} steps`)
    await t.rejects(cluster.settle(), {
      code: 'TIMEOUT',
      message: /handler retrying has not caught up \(.*mail server is down/,
    })
  },
)

t.test('a lease that a consumer abandons expires in skipped time', async t => {
  const cluster = await createTestCluster(application)
  const [a] = cluster.nodes
  await a.consumers.create('worker', { from: 'start' })
  await write(a, 'n')
  await a.consumers.pull('worker', { leaseMs: 30_000 })
  await cluster.advance('1h')
  t.match(await a.consumers.pull('worker', { timeoutMs: 1000 }), { attempt: 2, events: [{ type: 'Write' }] })
})

t.test(
  'the clock stands still between calls, even with a subscription and a consumer in the background',
  async t => {
    const cluster = await createTestCluster({ ...application, nodes: 3 })
    const [a, b] = cluster.nodes
    const seen: string[] = []
    const consumed: string[] = []
    const following = (async () => {
      for await (const { type, time } of b.subscribe({ from: 'start' }))
        seen.push(`${type} ${time.slice(0, 10)}`)
    })()
    const stop = new AbortController()
    const options = { create: { from: 'start' }, signal: stop.signal } as const
    const consuming = b.consume('worker', ({ type }) => void consumed.push(type), options)
    await write(a, 'n', 'RemindOnce')
    await cluster.advance('2d')
    t.strictSame(seen, ['RemindOnce 2026-01-01', 'Reminded 2026-01-02'])
    t.strictSame(consumed, ['RemindOnce', 'Reminded'])
    for (let turn = 0; turn < 200; turn += 1) await new Promise(resolve => setImmediate(resolve))
    t.ok(cluster.now().getTime() - Date.UTC(2026, 0, 1) < 2 * dayMs + 5000)
    stop.abort()
    await consuming
    await Promise.all([cluster.close(), t.rejects(following, { code: 'SHUTTING_DOWN' })])
  },
)
