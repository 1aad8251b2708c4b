// A restricted ticket opens one answer or the events of one aggregate, and nothing else, also for pages of other origins.
import { mock } from 'node:test'
import t, { type Test } from 'tap'
import { operations } from '../../src/api/operations/operations.ts'
import { silentLog } from '../../src/core/log.ts'
import { createCallers, unnamed } from '../../src/server/access/callers.ts'
import { createRestrictedTickets } from '../../src/server/browsers/restricted-tickets.ts'
import { createControlServer } from '../../src/server/control-server.ts'
import { type MemoryNode, startMemoryNode } from '../support/memory-node.ts'

const shop = 'https://shop.example.org'
const add = { type: 'Add', data: { by: 1 } }
const ann = { customer: 'ann', page: { size: 10, from: 0 } }
const inUrl = (parameters: unknown): string => `parameters=${encodeURIComponent(JSON.stringify(parameters))}`

interface Sent {
  readonly as?: string
  readonly body?: unknown
  readonly headers?: Readonly<Record<string, string>>
}

async function serve(t: Test, node: MemoryNode, token: string | null = 'master') {
  const tcp = { host: '127.0.0.1', port: 0, ...(token === null ? {} : { token }) }
  const server = await createControlServer({ node, tcp, ticketOrigins: [`${shop}/seats`], log: silentLog })
  t.teardown(() => server.close())
  const open = (route: string, { as, body, headers }: Sent = {}): Promise<Response> => {
    const [method = '', path = ''] = route.split(' ')
    return fetch(server.url + path, {
      method,
      headers: {
        ...headers,
        ...(as !== undefined && { authorization: `Bearer ${as}` }),
        ...(body !== undefined && { 'content-type': 'application/json' }),
      },
      ...(body !== undefined && { body: JSON.stringify(body) }),
      signal: AbortSignal.timeout(20_000),
    })
  }
  /** Does not read a stream of server-sent events, which may never end. */
  const ask = async (route: string, sent?: Sent) => {
    const response = await open(route, sent)
    const isStream = response.headers.get('content-type') === 'text/event-stream'
    const text = isStream ? await response.body?.cancel() : await response.text()
    return { status: response.status, text, cors: response.headers.get('access-control-allow-origin') }
  }
  const issue = async (path: string, body: object = {}, as = 'master'): Promise<string> => {
    const { status, text = '' } = await ask(`POST /v1/tickets/${path}`, { as, body })
    if (status !== 200) throw new Error(text)
    return JSON.parse(text).ticket
  }
  return { open, ask, issue }
}

const node = await startMemoryNode(t)
for (const id of ['a', 'ab', 'a*']) await node.execute('counter', id, add)
const { open, ask, issue } = await serve(t, node)
const forAnn = await issue('queries/sum/echo', { parameters: ann })
const forA = await issue('aggregates/counter/a')

t.test('an answer ticket opens its question with exactly its parameters', async t => {
  const statusesOf = async (parameters: unknown, question = 'sum/echo') => [
    (await ask(`POST /v1/queries/${question}`, { as: forAnn, body: parameters })).status,
    (await ask(`GET /v1/queries/${question}?${inUrl(parameters)}`, { as: forAnn })).status,
    (await ask(`GET /v1/watch/${question}?${inUrl(parameters)}`, { as: forAnn })).status,
    (await ask(`GET /v1/watch/${question}?${inUrl(parameters)}&ticket=${forAnn}`)).status,
  ]
  t.same(await statusesOf(ann), [200, 200, 200, 200])
  t.same(await statusesOf({ page: { from: 0, size: 10 }, customer: 'ann' }), [200, 200, 200, 200])
  const refused = [403, 403, 403, 403]
  for (const other of [
    {},
    { ...ann, customer: 'bob' },
    { ...ann, customer: 'Ann' },
    { ...ann, customer: ['ann'] },
    { ...ann, more: null },
    { ...ann, page: { size: '10', from: 0 } },
    { customer: 'ann' },
  ])
    t.same(await statusesOf(other), refused, JSON.stringify(other))
  t.same(await statusesOf(ann, 'sum/all'), refused)
  t.same(await statusesOf(ann, 'other/echo'), refused)
  for (const more of ['customer=bob', 'parameters[customer]=bob'])
    t.match(
      await ask(`GET /v1/queries/sum/echo?${inUrl(ann)}&${more}`, { as: forAnn }),
      { status: 403 },
      more,
    )
  t.match(await ask('GET /v1/aggregates/counter/a/events', { as: forAnn }), {
    status: 403,
    text: /this ticket opens only the question \\"echo\\" of the query sum/,
  })
})

t.test('on the routes of questions, `ticket` remains a parameter of the user', async t => {
  t.match(await ask(`GET /v1/queries/sum/echo?${inUrl(ann)}&ticket=${forAnn}`), { status: 401 })
  t.match(await ask(`GET /v1/queries/sum/echo?ticket=${forAnn}`, { as: 'master' }), {
    status: 200,
    text: JSON.stringify({ ticket: forAnn }),
  })
})

t.test('an events ticket opens one aggregate, and * in its id is no wildcard', async t => {
  const stream = 'GET /v1/events?until=now&aggregateType=counter'
  const starred = await issue('aggregates/counter/a*')
  const text = await (await open(`${stream}&aggregateId=a*&ticket=${starred}`)).text()
  t.same(text.match(/"id":"counter[^"]+"/g), ['"id":"counter/a*/1"'])
  t.match(await ask('GET /v1/aggregates/counter/a/events', { as: forA }), {
    status: 200,
    text: /counter\/a\/1/,
  })
  for (const as of [forA, starred])
    for (const route of [
      'GET /v1/events',
      stream,
      `${stream}&aggregateId=ab`,
      `${stream}&aggregateId=a&aggregateId=ab`,
      `${stream}&aggregateType=other&aggregateId=a`,
      `${stream}&aggregateId=a&order=cluster`,
      'GET /v1/aggregates/counter/ab/events',
      'GET /v1/aggregates/other/a/events',
    ])
      t.match(await ask(route, { as }), { status: 403 }, route)
})

t.test('every other route refuses a ticket, even on a node that needs no token', async t => {
  const local = await serve(t, node, null)
  const as = await local.issue('aggregates/counter/a')
  const served: string[] = []
  for (const route of Object.keys(operations)) {
    const filled = route.replace(':type', 'counter').replace(/:\w+/g, 'a')
    const { status, cors } = await local.ask(filled, { as, headers: { origin: shop } })
    if (status !== 403) served.push(`${route} ${cors}`)
  }
  t.same(served, [
    `GET /v1/aggregates/:type/:id/events ${shop}`,
    'GET /healthz null',
    'GET /readyz null',
    'GET / null',
  ])
})

t.test('a ticket is refused if any claim is changed, and cannot become a full ticket', async t => {
  const [prefix, encoded = '', signature] = forA.split('.')
  const claims = JSON.parse(Buffer.from(encoded, 'base64url').toString())
  const withClaims = (value: unknown): string =>
    `${prefix}.${Buffer.from(JSON.stringify(value)).toString('base64url')}.${signature}`
  const route = 'GET /v1/events?aggregateType=counter&aggregateId=a&ticket='
  t.match(await ask(route + withClaims(claims)), { status: 200 })
  await node.tokens.create('other', { may: ['*'] })
  for (const ticket of [
    withClaims({ ...claims, about: {} }),
    withClaims({ ...claims, verb: 'query' }),
    withClaims({ ...claims, expiresAtMs: claims.expiresAtMs + 1 }),
    withClaims({ ...claims, issuer: 'other' }),
    withClaims({ ...claims, issuer: 7 }),
    withClaims(null),
    forA.slice(0, -1),
    `${prefix}.`,
    `${encoded}.${signature}`,
  ])
    t.match(await ask(route + ticket), { status: 401 }, ticket)
})

t.test('a ticket is valid on the nodes that share its token or, without a token, its cluster', async t => {
  const callers = createCallers(() => node)
  const on = (token: string | undefined, cluster: string) =>
    createRestrictedTickets({ token, callers, clusterId: () => cluster })
  await t.resolves(on('master', 'x').holderOf(forA))
  await t.rejects(on('another', node.clusterId).holderOf(forA), { code: 'UNAUTHORIZED' })
  const scope = { type: 'events', aggregateType: 'counter', aggregateId: 'a' } as const
  const { ticket } = await on(undefined, 'x').create(unnamed('me'), scope, 60_000)
  await t.resolves(on(undefined, 'x').holderOf(ticket))
  await t.rejects(on(undefined, 'y').holderOf(ticket), { code: 'UNAUTHORIZED' })
})

t.test('issuing needs the permission that the ticket grants, and a valid request', async t => {
  const { token } = await node.tokens.create('web', { may: ['query sum echo', 'events counter/a'] })
  await t.resolves(issue('queries/sum/echo', {}, token))
  await t.resolves(issue('aggregates/counter/a', {}, token))
  await t.rejects(issue('queries/sum/all', {}, token), /FORBIDDEN.*query sum all/)
  await t.rejects(issue('aggregates/counter/ab', {}, token), /FORBIDDEN.*events counter\/ab/)
  await t.rejects(issue('aggregates/counter/a', {}, forA), /FORBIDDEN/, 'a ticket cannot renew itself')
  await t.rejects(issue('queries/sum/echo', { parameter: ann }), /the body has \\"parameter\\"/)
  await t.rejects(issue('queries/sum/echo', { parameters: 'ann' }), /allowed: an object/)
  await t.rejects(issue('queries/sum/echo', { validForMs: 0 }), /NON_POSITIVE_ARGUMENT/)
  await t.rejects(issue('queries/sum/echo', { validForMs: 86_400_001 }), /allowed: up to 86400000/)
})

t.test('a stream ends when its ticket expires, or when the token that issued it is revoked', async t => {
  const { token } = await node.tokens.create('revoked', { may: ['query sum'] })
  // The wall clock stops until the streams are open. A server keeps the clock that it started with, so this needs a new one.
  mock.timers.enable({ apis: ['Date'], now: Date.now() })
  t.teardown(() => mock.timers.reset())
  const { open, ask, issue } = await serve(t, node)
  const validForMs = 1500
  const events = await issue('aggregates/counter/a', { validForMs })
  const [ofEvents, expiring, revoked] = await Promise.all([
    open('GET /v1/events?aggregateType=counter&aggregateId=a', { as: events }),
    open('GET /v1/watch/sum/all', { as: await issue('queries/sum/all', { validForMs }) }),
    open('GET /v1/watch/sum/all', { as: await issue('queries/sum/all', {}, token) }),
  ])
  await node.tokens.revoke('revoked')
  mock.timers.tick(validForMs)
  t.match(await ofEvents.text(), 'counter/a/1')
  t.match(await expiring.text(), /event: failure\nid: end\n.*UNAUTHORIZED.*the ticket expired at/)
  t.match(await revoked.text(), /event: failure\nid: end\n.*UNAUTHORIZED.*was revoked/)
  t.match(await ask('GET /v1/aggregates/counter/a/events', { as: events }), { status: 401, text: /expired/ })
})

t.test('a listed origin can use restricted tickets, and gains no other access', async t => {
  const from = (origin: string) => ({ origin, 'sec-fetch-site': 'cross-site' })
  const preflight = (method: string, path: string, origin = shop) =>
    ask(`OPTIONS ${path}`, { headers: { ...from(origin), 'access-control-request-method': method } })
  const question = 'POST /v1/queries/sum/echo'
  const headers = from(shop)
  t.match(await preflight('POST', '/v1/queries/sum/echo?after=1:1'), { status: 204, cors: shop })
  t.match(await ask(question, { as: forAnn, body: ann, headers }), { status: 200, cors: shop })
  t.match(await ask(`GET /v1/watch/sum/echo?${inUrl(ann)}`, { as: forAnn, headers }), {
    status: 200,
    cors: shop,
  })
  t.match(
    await ask(question, { as: `${forAnn}x`, headers }),
    { status: 401, cors: shop },
    'it can read errors',
  )

  const hasNoCors = async (answer: ReturnType<typeof ask>, status: number): Promise<void> =>
    void t.has(await answer, { status, cors: null })
  await hasNoCors(preflight('POST', '/v1/aggregates/counter/a/commands'), 401)
  await hasNoCors(preflight('POST', '/v1/tickets/queries/sum/echo'), 401)
  await hasNoCors(ask(question, { as: 'master', body: ann, headers }), 403)
  await hasNoCors(ask('GET /v1/queries/sum/all', { as: 'master', headers }), 200)
  const local = await serve(t, node, null)
  await hasNoCors(local.ask('GET /v1/watch/sum/all', { headers }), 200)
  await hasNoCors(local.ask(`GET /v1/queries/sum/all?ticket=${forAnn}`, { headers }), 200)

  const other = 'https://shop.example.org.example.com'
  const unlisted = { status: 403, cors: null, text: `--http-ticket-origin ${other}` }
  t.match(await preflight('GET', '/v1/events', other), unlisted)
  t.match(await ask(question, { as: forAnn, body: ann, headers: from(other) }), unlisted)
})

t.test('ticket origins must be exact', async t => {
  for (const ticketOrigins of [
    ['*'],
    ['https://*.example.org'],
    ['null'],
    ['file:///page.html'],
    shop as never,
  ])
    await t.rejects(createControlServer({ node, ticketOrigins, log: silentLog }), {
      code: 'INVALID_CONFIGURATION',
      message: /exact origins without wildcards/,
    })
})
