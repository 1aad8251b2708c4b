// A test cluster runs an application with faults, mocks and real I/O, and repeats a run from its seed.
import { mkdirSync, writeFileSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { defineAggregate, defineHandler, defineQuery } from '../../src/index.ts'
import { createTestCluster, type TestCluster } from '../../src/testing/index.ts'
import { directoryOf } from '../support/directory-of.ts'
import { root } from '../support/snippets.ts'
import { note, reminders, typesOf, write } from './cluster-application.ts'

const aggregates = [note]

t.test('nodes stop, crash and restart with their events, and a handle stays valid', async t => {
  const cluster = await createTestCluster({ nodes: 3, aggregates })
  const [a, b, c] = cluster.nodes
  await write(a, 'n')
  await cluster.stop('a')
  await t.rejects(write(a, 'n'), { code: 'UNAVAILABLE', message: /node a is down.*restart\('a'\)/ })
  await write(b, 'n')
  const pending = c.status()
  cluster.kill('c')
  await t.rejects(pending, { code: 'OUTCOME_UNKNOWN' })
  await t.rejects(b.execute(note, 'other', { type: 'Write', data: {} }, { timeoutMs: 5000 }), {
    code: /^(UNAVAILABLE|TIMEOUT|OUTCOME_UNKNOWN|NO_LEADER)$/,
  })
  cluster.kill('b')
  await Promise.all([cluster.restart('a'), cluster.restart('b'), cluster.restart('c')])
  t.equal((await a.loadAggregate(note, 'n')).state.count, 2)
  await cluster.close()
  await t.rejects(write(a, 'n'), { code: 'SHUTTING_DOWN' })
})

t.test('a node that is cut off accepts nothing, and catches up when the links are healed', async t => {
  const counts = new Map<string, number>()
  const cluster = await createTestCluster({
    nodes: 3,
    aggregates,
    handlers: [{ name: 'count', handle: ({ id }) => void counts.set(id, 1) }],
  })
  const [a, b] = cluster.nodes
  cluster.cut('a')
  await cluster.advance('10s')
  await write(b, 'n')
  await t.rejects(write(a, 'other'), { code: /^(UNAVAILABLE|TIMEOUT|OUTCOME_UNKNOWN|NO_LEADER)$/ })
  await t.rejects(cluster.settle(), { code: 'TIMEOUT', message: /on node a, a partition has no leader/ })
  cluster.heal()
  await cluster.settle()
  t.strictSame(await typesOf(a, 'n'), ['Write'])
  t.equal(counts.size, 1)

  cluster.cut('b', 'c')
  const reachable = (await b.status()).members.map(member => [member.name, member.reachable])
  t.strictSame(Object.fromEntries(reachable), { a: true, b: true, c: false })
})

t.test('the same seed gives the same run, with the same generated ids', async t => {
  const user = defineAggregate({
    type: 'user',
    emptyState: { email: '' },
    claims: ({ email }) => (email === '' ? [] : [`email:${email}`]),
    handle: (_state, command: { type: 'Register'; data: { email: string } }) => command,
    apply: (_state, event) => event.data,
  })
  async function traceOf(seed: number): Promise<string> {
    const handlers = [
      { name: 'reads-a-file', handle: async () => void (await readFile(import.meta.filename)) },
    ]
    const cluster = await createTestCluster({
      nodes: 3,
      seed,
      aggregates: [note, user],
      processes: [reminders],
      handlers,
    })
    const [a, b] = cluster.nodes
    const outcomes: unknown[] = [
      await write(b, 'n', 'RemindOnce'),
      await b.publish({ type: 'Hello', data: {} }),
    ]
    for (const id of ['ann', 'bob', 'cy'])
      outcomes.push(await b.execute(user, id, { type: 'Register', data: { email: id } }))
    await cluster.restart('a')
    await cluster.advance('2d')
    return JSON.stringify([
      outcomes,
      await a.loadEvents(note, 'n'),
      await a.heads(),
      cluster.logs,
      cluster.steps(),
    ])
  }
  const first = await traceOf(5)
  t.equal(await traceOf(5), first)
  t.not(await traceOf(6), first)
})

t.test('real I/O takes no virtual time, and a handler can call the node', async t => {
  const calls: string[] = []
  const handler = defineHandler({
    name: 'mail',
    timeoutMs: 50,
    filter: { eventTypes: ['Write'] },
    async handle({ aggregate }, { attempt }) {
      const before = cluster.now().getTime()
      // The real delay is the subject of this test: it is longer than the handler's timeout.
      await new Promise(resolve => setTimeout(resolve, 100))
      calls.push(`attempt ${attempt} took ${cluster.now().getTime() - before} ms`)
      await write(cluster.nodes[1], aggregate.id, 'Mailed')
    },
  })
  const stored: string[] = []
  async function mirror(id: string, events): Promise<void> {
    const before = cluster.now().getTime()
    await readFile(import.meta.filename)
    stored.push(...events.map(() => `${id} took ${cluster.now().getTime() - before} ms`))
  }
  const cluster: TestCluster<3> = await createTestCluster({
    nodes: 3,
    aggregates,
    handlers: [handler],
    queries: [mirror],
  })
  await write(cluster.nodes[0], 'n')
  await cluster.settle()
  t.strictSame(calls, ['attempt 1 took 0 ms'])
  t.strictSame(await typesOf(cluster.nodes[0], 'n'), ['Write', 'Mailed'])
  t.strictSame(stored, Array(6).fill('n took 0 ms'))
})

t.test('a mock is slow with sleep, and blocks with waitFor', async t => {
  const gate = Promise.withResolvers<void>()
  const done = Promise.withResolvers<number>()
  const handler = defineHandler({
    name: 'mail',
    async handle(_event, { attempt }) {
      await (attempt === 1 ? cluster.sleep('1h') : cluster.waitFor(gate.promise))
      done.resolve(attempt)
    },
  })
  const cluster: TestCluster<1> = await createTestCluster({ aggregates, handlers: [handler] })
  const [a] = cluster.nodes
  await write(a, 'n')
  await cluster.advance('35s')
  t.match(cluster.logs.join('\n'), /did not finish within 30000 ms/)
  gate.resolve()
  t.equal(await cluster.waitFor(done.promise), 2)
  await t.rejects(cluster.waitFor(new Promise(() => {})), { code: 'TIMEOUT', message: /still pending/ })
})

t.test('a handler that never returns fails the test with advice', async t => {
  const handlers = [{ name: 'stuck', handle: () => new Promise<void>(() => {}) }]
  const cluster = await createTestCluster({ aggregates, handlers, ioTimeoutMs: 20 })
  const run = write(cluster.nodes[0], 'n').then(() => cluster.settle())
  await t.rejects(run, {
    code: 'TIMEOUT',
    message: /handler stuck has not returned after 20 ms.*cluster\.sleep/,
  })
  await t.resolves(cluster.close())
})

t.test('a definition in code replaces the file of the same name', async t => {
  const receipts: string[] = []
  const handlers = [{ name: 'receipt', handle: ({ type }: { type: string }) => void receipts.push(type) }]
  const cluster = await createTestCluster({ configDirectory: join(root, 'examples/orders/config'), handlers })
  await cluster.nodes[0].execute('stock', 'widget', { type: 'Restock', data: { quantity: 1 } })
  await cluster.settle()
  t.strictSame(receipts, ['Restocked'])
})

t.test('files that export a function are named after the file, and a broken file is an error', async t => {
  const configDirectory = directoryOf(t)
  for (const folder of ['queries', 'handlers']) {
    mkdirSync(join(configDirectory, folder))
    writeFileSync(join(configDirectory, folder, `my-${folder}.js`), 'export default async () => {}')
  }
  const { nodes } = await createTestCluster({ configDirectory })
  t.match(await nodes[0].status(), {
    queries: [{ name: 'my-queries' }],
    reactions: [{ name: 'my-handlers' }],
  })
  writeFileSync(join(configDirectory, 'handlers', 'broken.js'), 'export default {')
  await t.rejects(createTestCluster({ configDirectory }), {
    code: 'PLUGIN_FAILED',
    message: /broken\.js: syntax error/,
  })
})

t.test('bad arguments are refused', async t => {
  const refused = (message: RegExp) => ({ code: 'INVALID_ARGUMENT', message })
  await t.rejects(createTestCluster({ nodes: 2 as 1 }), refused(/nodes is 2; allowed: 1 or 3/))
  await t.rejects(createTestCluster({ archive: 's3://x' } as object), refused(/"archive"; allowed: nodes/))
  await t.rejects(createTestCluster({ seed: 0.5 }), refused(/seed/))
  await t.rejects(createTestCluster({ startTime: 'soon' }), refused(/startTime is "soon"/))
  await t.rejects(createTestCluster({ configDirectory: 'nowhere' }), refused(/nowhere is not a directory/))
  const cluster = await createTestCluster()
  await t.rejects(cluster.stop('b'), refused(/node is "b"; allowed: a/))
  await t.rejects(cluster.advance('a week'), refused(/"a week"/))
  await t.rejects(Promise.all([cluster.advance('1d'), cluster.advance('1d')]), refused(/one call at a time/))
})

t.test('a question without parameters gets an empty object', async t => {
  const echo = defineQuery({
    name: 'echo',
    init() {},
    handle() {},
    answer: { back: (_db, parameters) => parameters },
  })
  await using cluster = await createTestCluster({ aggregates, queries: [echo] })
  const [node] = cluster.nodes
  t.strictSame(await node.query(echo, 'back'), {})
  t.strictSame(await node.query('echo', 'back', undefined, { after: 'now' }), {})
  t.equal(Buffer.from(await node.queryJson('echo', 'back')).toString(), '{}')
  const updates = node.watch(echo, 'back')[Symbol.asyncIterator]()
  t.strictSame((await updates.next()).value.answer, {})
  await updates.return()
})
