// A node with users has no anonymous access, and answers only the pages of the listed origins.
import { request } from 'node:http'
import { join } from 'node:path'
import t from 'tap'
import { createControlClient } from '../../../src/client/control-client.ts'
import { silentLog } from '../../../src/core/log.ts'
import { createCallers, unnamed } from '../../../src/server/access/callers.ts'
import { createRestrictedTickets } from '../../../src/server/browsers/restricted-tickets.ts'
import { createControlServer } from '../../../src/server/control-server.ts'
import { createFolder } from '../../support/memory-io.ts'
import { startMemoryNode } from '../../support/memory-node.ts'
import { ann, application } from './help-desk.ts'
import { httpAt, provider, serveUsers } from './served-users.ts'

const node = await startMemoryNode(t, application)
const question = 'GET /v1/queries/desk/list?org=acme'
const tcp = { host: '127.0.0.1', port: 0 }
const asAnn = await provider.sign(ann)

t.test('a local caller needs credentials, even if the node has no token', async t => {
  const socketPath = join(await createFolder(t), 'control.sock')
  const { ask } = await serveUsers(t, node, { server: { tcp, socketPath } })
  for (const sent of [{}, { as: 'anything' }, { as: 'e.' }]) t.equal((await ask(question, sent)).status, 401)
  for (const route of ['GET /metrics', 'GET /v1/access', 'GET /v1/events?ticket=1.x'])
    t.equal((await ask(route)).status, 401, route)
  for (const route of ['GET /healthz', 'GET /readyz']) t.equal((await ask(route)).status, 200, route)
  t.equal((await ask(question, { as: asAnn })).status, 200)

  const control = createControlClient({ socketPath })
  t.teardown(() => control.close())
  const { token } = await control.tokens.create('billing', { may: ['query'] })
  t.equal((await ask(question, { as: token })).status, 200, 'the control socket and access tokens work')

  // A node without a token signs its tickets with the id of the cluster.
  const tickets = createRestrictedTickets({
    token: undefined,
    callers: createCallers(() => node),
    clusterId: () => node.clusterId,
  })
  const scope = { type: 'answer', query: 'desk', question: 'list', parameters: { org: 'acme' } } as const
  t.equal(
    (await ask(question, { as: (await tickets.create(unnamed(''), scope, 60_000)).ticket })).status,
    401,
  )
})

t.test('pages do not learn the id of the cluster, which signs tickets and development JWTs', async t => {
  const { ask, follow } = await serveUsers(t, node)
  const secret = node.clusterId.slice(14)
  const ticketFor = async (path: string, body: object) =>
    (await ask(`POST /v1/tickets/${path}`, { as: 'master', body })).json.ticket
  const forEvents = await ticketFor('aggregates/ticket/acme%2F1', {})
  const events = 'GET /v1/events?aggregateType=ticket&aggregateId=acme/1'
  const { token } = await node.execute('ticket', 'acme/1', { type: 'Open', data: {} })
  for (const [route, ticket] of [
    [
      `GET /v1/watch/desk/list?parameters={"org":"acme"}&after=${token}`,
      await ticketFor('queries/desk/list', { parameters: { org: 'acme' } }),
    ],
    [`${events}&from=${token}`, forEvents],
  ])
    for (const as of [asAnn, ticket, 'master']) {
      const stream = await follow(`${route}&history=${node.clusterId.slice(0, 13)}`, { as })
      const text = await stream.until(/"history":.*\n/)
      stream.close()
      t.match(text, `"history":"${as === 'master' ? node.clusterId : node.clusterId.slice(0, 13)}"`)
      t.notMatch(text, /"isReset":true|TRUNCATED/, 'the short form is accepted')
    }
  // The tag of a token overrides `history`.
  const [position] = token.split('@')
  for (const foreign of [`${position}&history=other`, `${position}@h0000000`]) {
    const lost = await ask(`${events}&from=${foreign}`, { as: forEvents })
    t.same([lost.text.includes('HISTORY_TRUNCATED'), lost.text.includes(secret)], [true, false], foreign)
  }
})

t.test('the development sign-in refuses before it reads the body', async t => {
  const { url } = await serveUsers(t, node)
  const sent = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{' }
  t.equal((await fetch(`${url}/v1/dev/sign-in`, sent)).status, 403)
})

t.test('a starting node has no anonymous access either', async t => {
  const server = await createControlServer({ tcp, users: 'production', log: silentLog })
  t.teardown(() => server.close())
  const { ask } = httpAt(server.url)
  t.same([(await ask('GET /metrics')).status, (await ask(question, { as: asAnn })).status], [401, 503])
})

t.test('the token of the node may look like a JWT', async t => {
  const { ask } = await serveUsers(t, node, { server: { tcp: { ...tcp, token: 'example.token' } } })
  t.equal((await ask('GET /v1/access', { as: 'example.token' })).status, 200)
})

t.test('pages of the listed origins may send JWTs, and nothing else', async t => {
  const { ask } = await serveUsers(t, node)
  const corsOf = async (route: string, origin: string, sent: { as?: string; method?: string }) => {
    const headers = { origin, ...(sent.method && { 'access-control-request-method': sent.method }) }
    const response = await ask(route, { ...sent, headers })
    return [response.status, response.headers.get('access-control-allow-origin')]
  }
  const [listed, other] = ['https://app.example.org', 'http://localhost:5173']
  t.same(await corsOf('OPTIONS /v1/commands', listed, { method: 'POST' }), [204, listed])
  t.same(await corsOf(question, listed, { as: asAnn }), [200, listed])
  t.same(await corsOf(question, listed, { as: await provider.sign({ ...ann, exp: 1 }) }), [401, listed])
  t.same(await corsOf('OPTIONS /v1/commands', other, { method: 'POST' }), [403, null])
  t.same(await corsOf(question, other, { as: asAnn }), [403, null])
  t.same(await corsOf('OPTIONS /v1/tokens', listed, { method: 'POST' }), [401, null])
  t.same(await corsOf(question, listed, { as: 'master' }), [200, null])

  for (const sent of [{}, { as: 'undefined' }]) {
    t.same(await corsOf(question, listed, sent), [401, listed], 'a page can read that it has sent no JWT')
    t.same(await corsOf(question, other, sent), [401, null])
  }
  for (const id of ['100%', 'x'.repeat(5000)]) {
    const path = `/v1/aggregates/ticket/${id}`
    t.same(await corsOf(`OPTIONS ${path}`, listed, { method: 'GET' }), [204, listed])
    t.same(await corsOf(`GET ${path}`, listed, { as: asAnn }), [400, listed], 'and that its URL is invalid')
    t.same(await corsOf(`GET ${path}`, other, { as: asAnn }), [400, null])
  }
})

t.test('only local pages can use the development sign-in', async t => {
  const { ask, url } = await serveUsers(t, node, { server: { users: 'development' } })
  const body = { subject: 'ann' }
  const from = (origin: string) => ask('POST /v1/dev/sign-in', { body, headers: { origin } })
  t.equal(
    (await from('http://localhost:5173')).headers.get('access-control-allow-origin'),
    'http://localhost:5173',
  )
  t.equal((await from('https://localhost.example.org')).status, 403)
  t.equal((await ask('POST /v1/dev/sign-in', { body: { subject: 'ann', claim: {} } })).status, 400)
  const status = await new Promise((resolve, reject) => {
    const headers = { host: 'shop.example.org', 'content-type': 'application/json' }
    request(`${url}/v1/dev/sign-in`, { method: 'POST', headers }, response =>
      resolve(response.resume().statusCode),
    )
      .on('error', reject)
      .end(JSON.stringify(body))
  })
  t.equal(status, 403, 'a request under another host name')
})
