// An ignored `dryRun` would change data, and an ignored `at` would return today's rows, so both are refused.
import t from 'tap'
import { createClient } from '../../src/client/fetch/index.ts'
import {
  connect,
  createNode,
  defineAggregate,
  defineHandler,
  defineQuery,
  defineRoute,
} from '../../src/index.ts'
import { createTestCluster } from '../../src/testing/index.ts'
import { bearer, withToken } from '../support/http-token.ts'

const shelf = defineAggregate({
  type: 'shelf',
  emptyState: {},
  handle: () => ({ type: 'Reserved', data: {} }),
  apply: state => state,
})
const stock = defineQuery({ name: 'stock', handle() {}, answer: { echo: (_db, parameters) => parameters } })
const application = { partitions: 1, aggregates: [shelf], queries: [stock] }
const reserve = { type: 'Reserve', data: {} }
const past = { at: '2026-03-03' }
const noDryRun = { code: 'INVALID_ARGUMENT', message: /^dryRun is not / }
const noPast = { code: 'INVALID_ARGUMENT', message: /^at is not an option/ }

t.test('a node and its clients refuse both options, and keep a parameter named at', async t => {
  const node = await createNode({
    ...application,
    topic: 'shelves',
    dataDirectory: null,
    http: { port: 0, ...withToken },
  })
  t.teardown(() => node.close())
  const client = await connect(node.http, withToken)
  t.teardown(() => client.close())
  for (const caller of [node, client, createClient({ url: node.http, ...withToken })]) {
    await t.rejects(caller.execute(shelf, 'a', reserve, { dryRun: true }), noDryRun)
    await t.rejects(caller.execute(shelf, 'a', { ...reserve, dryRun: 'yes' }), noDryRun)
    await t.rejects(caller.query(stock, 'echo', {}, past), noPast)
    await t.rejects(caller.loadEvents(shelf, 'a', past), noPast)
    t.throws(() => caller.subscribe({ from: 'start', ...past }), noPast)
    t.strictSame(await caller.query(stock, 'echo', past, { at: undefined }), past)
  }
  t.strictSame(await node.loadEvents(shelf, 'a'), [])
  t.throws(() => client.watch(stock, 'echo', {}, past), noPast)
  await t.rejects(node.queries.sql('stock', 'select 1', [], past), noPast)
  t.strictSame(
    await (await fetch(`${node.http}/v1/queries/stock/echo?at=2026-03-03`, { headers: bearer })).json(),
    past,
  )

  t.match(await node.execute(shelf, 'a', reserve), { type: 'accepted' })
  await t.rejects(node.deleteAggregate('shelf', 'a', { dryRun: true }), noDryRun)
  await t.rejects(client.forget('ann', { force: true, dryRun: true }), noDryRun)
  await t.rejects(node.consumers.remove('mail', { dryRun: true }), noDryRun)
  await t.rejects(node.execute(shelf, 'a', reserve, { dryRun: true }), { message: /use given\(\)/ })
})

t.test('routes and handlers refuse them too', async t => {
  const messages: string[] = []
  const note = (call: Promise<unknown>) => call.catch(error => messages.push(error.message))
  const route = defineRoute({
    path: '/try',
    access: 'anyone',
    async handle(_request, { asApplication }) {
      await note(asApplication.execute(shelf, 'a', reserve, { dryRun: true }))
      await note(asApplication.query(stock, 'echo', {}, past))
      return new Response()
    },
  })
  const audit = defineHandler({
    name: 'audit',
    async handle(_event, { load, query }) {
      await note(load(shelf, 'b', past))
      await note(query(stock, 'echo', {}, past))
    },
  })
  const cluster = await createTestCluster({ ...application, routes: { route }, handlers: [audit] })
  t.teardown(() => cluster.close())
  await cluster.fetch('/try')
  await cluster.settle()
  await cluster.nodes[0].execute(shelf, 'b', reserve)
  await cluster.settle()
  t.match(messages, [noDryRun.message, noPast.message, noPast.message, noPast.message])
})
