// The holder of a restricted ticket gets the code of a server error and a request id, and the operator gets the rest.
import t, { type Test } from 'tap'
import { GlynError } from '../../src/core/errors.ts'
import { type LogFields, silentLog } from '../../src/core/log.ts'
import { defineQuery } from '../../src/readers/query/define-query.ts'
import { createControlServer } from '../../src/server/control-server.ts'
import { startMemoryNode } from '../support/memory-node.ts'

const portal = defineQuery({
  name: 'portal',
  init: db => void db.exec('create table if not exists invoices (cents integer)'),
  handle() {},
  answer: {
    overview: db => db.prepare('select due_date from invoices').all(),
    // It works until the first command.
    later: db => (isBroken ? db.prepare('select due_date from invoices').all() : null),
    missing() {
      throw new GlynError('ENTITY_NOT_FOUND', 'no such invoice')
    },
  },
})
let isBroken = false

const node = await startMemoryNode(t, { queries: [portal] })
const warnings: (LogFields & { readonly message: string })[] = []
const server = await createControlServer({
  node,
  tcp: { host: '127.0.0.1', port: 0, token: 'master' },
  log: { ...silentLog, warn: (fields, message) => void warnings.push({ ...fields, message }) },
})
t.teardown(() => server.close())

function send(route: string, bearer: string): Promise<Response> {
  const [method = '', path = ''] = route.split(' ')
  const headers = { authorization: `Bearer ${bearer}` }
  return fetch(server.url + path, { method, headers, signal: AbortSignal.timeout(20_000) })
}
const issue = async (path: string): Promise<string> =>
  (await (await send(`POST /v1/tickets/${path}`, 'master')).json()).ticket

/** Reads the response to its end, and checks its last error. */
async function isHidden(t: Test, response: Response, code: string, what: string): Promise<void> {
  const text = await response.text()
  const requestId = response.headers.get('x-request-id')
  t.notMatch(text, /due_date/, what)
  t.match(JSON.parse(text.slice(text.lastIndexOf('{"error"'))).error, { code, details: { requestId } })
  t.match(
    warnings.find(line => line.requestId === requestId),
    { code, message: /due_date/ },
  )
}

t.test('the holder of a ticket gets the code and a request id, and the log gets the text', async t => {
  const ticket = await issue('queries/portal/overview')
  for (const route of ['GET /v1/queries', 'POST /v1/queries', 'GET /v1/watch']) {
    await isHidden(t, await send(`${route}/portal/overview`, ticket), 'QUERY_FAILED', route)
    t.match(await (await send(`${route}/portal/overview`, 'master')).text(), /due_date/, 'a token sees it')
  }
  await isHidden(
    t,
    await fetch(`${server.url}/v1/watch/portal/overview?ticket=${ticket}`),
    'QUERY_FAILED',
    'URL',
  )
  t.notMatch(JSON.stringify(warnings), ticket)

  const running = await send('GET /v1/watch/portal/later', await issue('queries/portal/later'))
  isBroken = true
  await node.execute('counter', 'a', { type: 'Add', data: { by: 1 } })
  await isHidden(t, running, 'QUERY_FAILED', 'a watch that fails after its first answer')

  const metrics = await (await send('GET /metrics', 'master')).text()
  t.match(metrics, 'glyn_query_answer_errors_total{query="portal",question="overview"} 7\n')
  t.match(metrics, 'glyn_query_answer_failing{query="portal",question="later"} 1\n')
  t.match(metrics, 'glyn_promise_lost{promise="questions",severity="warning"} 2\n')

  const missing = await send('GET /v1/queries/portal/missing', await issue('queries/portal/missing'))
  t.match(await missing.json(), { error: { code: 'ENTITY_NOT_FOUND', message: 'no such invoice' } })

  const forEvents = await issue('aggregates/counter/a')
  const unreadable = new GlynError('EVENT_UNREADABLE', 'the upcast of due_date threw')
  const { subscribe } = node
  node.subscribe = options => ({
    ...subscribe(options),
    async *batches() {
      for await (const batch of subscribe(options).batches?.() ?? []) {
        yield batch
        throw unreadable
      }
    },
  })
  const events = await send('GET /v1/events?aggregateType=counter&aggregateId=a', forEvents)
  await isHidden(t, events, 'EVENT_UNREADABLE', 'a stream of events')

  node.queryJson = () => {
    const details = { building: { done: 1, total: 2 } }
    throw new GlynError('QUERY_LAGGING', 'the query is retrying: no such column: due_date', { details })
  }
  const lagging = await send('GET /v1/queries/portal/overview', ticket)
  t.match(await lagging.clone().json(), { error: { retryable: true, details: { building: { done: 1 } } } })
  await isHidden(t, lagging, 'QUERY_LAGGING', 'an error that quotes the state of the query')

  for (let call = 0; call < 70; call += 1)
    await (await send('GET /v1/queries/portal/overview', ticket)).text()
  t.equal(
    warnings.filter(({ code }) => code === 'QUERY_LAGGING').length,
    60,
    'the log is limited for each code',
  )
})
