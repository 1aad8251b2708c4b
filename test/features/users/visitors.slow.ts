// Visitors ask and watch what `public` grants, on the public listener only, and pass the checks that users pass.
import t, { type Test } from 'tap'
import { operations } from '../../../src/api/operations/operations.ts'
import { watchLimits } from '../../../src/features/live-queries/watch-limits.ts'
import { defineUsers } from '../../../src/index.ts'
import { createTestCluster, givenUser } from '../../../src/testing/index.ts'
import { protocols } from '../../server/web/visitor.ts'
import { eventually } from '../../support/eventually.ts'
import { startMemoryNode } from '../../support/memory-node.ts'
import { ann, application, desk, eve, rules, ticket, withoutClaims } from './help-desk.ts'
import { httpAt, provider, type Sent, serveUsers, startSeconds } from './served-users.ts'

t.setTimeout(300_000)

const secret = 'the-secret-of-acme'
const grants = allow => [
  ['list', 'dropping'].map(question => allow.query(desk, question, { org: 'open' })),
  allow.query(desk, 'broken'),
  allow.query(desk, 'raw'),
]
const node = await startMemoryNode(t, withoutClaims)
await node.execute('ticket', 'acme/1', { type: 'Open', data: { text: secret } })
await node.execute('ticket', 'open/1', { type: 'Open', data: { text: 'welcome' } })
await node.query('desk', 'everything', {}, { after: 'now' })

const list = (org = 'open'): string => `GET /v1/queries/desk/list?org=${org}`
const watch = (org = 'open'): string => `GET /v1/watch/desk/list?parameters={"org":"${org}"}`
const watches = (...orgs: readonly string[]): Sent => ({
  body: {
    watches: orgs.map(org => ({ name: 'desk', question: 'list', parameters: JSON.stringify({ org }) })),
  },
})
const from = (number: number): Sent => ({ headers: { 'x-forwarded-for': `192.0.2.${number}` } })
const serve = (t: Test, changes: object = {}, served = node) =>
  serveUsers(t, served, {
    protocol: 'HTTP/1.1',
    public: grants,
    server: { web: { trustedProxies: ['127.0.0.1'] } },
    ...changes,
  })

/** The routes that serve visitors, each with a request for the tickets of an organisation. */
const requests: Readonly<Record<string, (org: string) => readonly [string, Sent?]>> = {
  'GET /v1/queries/{name}/{question}': org => [list(org)],
  'POST /v1/queries/{name}/{question}': org => ['POST /v1/queries/desk/list', { body: { org } }],
  'GET /v1/watch/{name}/{question}': org => [watch(org)],
  'POST /v1/watches': org => ['POST /v1/watches', watches(org)],
}

for (const protocol of protocols)
  t.test(`${protocol}: a visitor tries every route of the OpenAPI document, on every listener`, async t => {
    // Without a token, this listener would trust every local caller if it had no users.
    const tcp = { host: '127.0.0.1', port: 0 }
    const withToken = await serve(t, { protocol, visitorLimits: { burst: 1000 } })
    const listeners = {
      web: withToken,
      http: httpAt(withToken.url),
      'http without a token': httpAt((await serve(t, { server: { tcp } })).url),
    }
    const { paths } = (await withToken.ask('GET /openapi.json', { as: 'master' })).json
    const before = await node.heads()
    let count = 0
    for (const [path, methods] of Object.entries<object>(paths))
      for (const [verb, { description, requestBody }] of Object.entries(methods)) {
        if (/\/(ticket|desk)\//.test(path)) continue
        count += 1
        const route = `${verb.toUpperCase()} ${path}`
        const request = requests[route]
        t.equal(description.includes('a public question'), request !== undefined, route)
        const names = { type: 'ticket', id: 'acme%2F1', name: 'desk', question: 'list' }
        const filled = route.replaceAll(/\{(\w+)\}/g, (_, name) => names[name] ?? 'x')
        for (const [name, { follow }] of Object.entries(listeners)) {
          const attempt = async (...sent: Parameters<typeof follow>): Promise<string> => {
            const stream = await follow(...sent)
            const text = await stream.until(new RegExp(`${secret}|welcome|"code":"\\w+"`))
            stream.close()
            return `${stream.status} ${text}`
          }
          const refused = await attempt(...(request?.('acme') ?? [filled, requestBody && { body: {} }]))
          const isOpen = ['/', '/healthz', '/readyz', '/v1/dev/sign-in'].includes(path)
          const isUnserved = name === 'web' && !description.includes('accepts the JWT')
          t.notMatch(refused, secret)
          if (!isOpen) t.match(refused, isUnserved ? /^404/ : '"code":"UNAUTHORIZED"', `${name}: ${route}`)
          if (request) t.match(await attempt(...request('open')), name === 'web' ? 'welcome' : /^401/)
        }
      }
    t.equal(count, Object.keys(operations).length, 'the document has every operation')
    t.equal(await node.heads(), before, 'nothing has changed')
  })

t.test('a route that admits visitors by mistake still grants them nothing', async t => {
  const { ask } = await serve(t)
  const others = Object.values(operations).filter(one => one.isForUsers && !one.isForVisitors)
  for (const operation of others) Object.assign(operation, { isForVisitors: true })
  t.teardown(() => {
    for (const operation of others) Reflect.deleteProperty(operation, 'isForVisitors')
  })
  const command = { command: 'Open', data: {} }
  const item = { type: 'ticket', id: 'open/1', ...command }
  for (const [route, sent] of [
    ['GET /v1/aggregates/ticket/open%2F1'],
    ['GET /v1/aggregates/ticket/open%2F1/events'],
    ['GET /v1/events'],
    ['POST /v1/aggregates/ticket/open%2F1/commands', { body: command }],
    ['POST /v1/commands', { body: { commands: [item] } }],
    ['POST /v1/batch', { lines: [item] }],
  ] as const)
    t.match(await ask(route, sent), { status: 401, text: /a visitor may not (send|read)/ }, route)
})

t.test('credentials that are not accepted never make a visitor', async t => {
  const { ask } = await serve(t)
  const expired = await provider.sign({ ...ann, exp: startSeconds - 3600 })
  for (const authorization of [`Bearer ${expired}`, 'Bearer ey.x.y', 'Bearer master', 'Bearer', expired])
    t.equal((await ask(list(), { headers: { authorization } })).status, 401)
  t.equal((await (await serve(t, { public: undefined })).ask(list())).status, 401, 'without the list')
})

t.test('users get the public questions too, on both listeners', async t => {
  const { ask, url } = await serve(t)
  const as = await provider.sign(eve)
  for (const http of [{ ask }, httpAt(url)]) t.same((await http.ask(list(), { as })).json, ['welcome'])
  t.equal((await ask(list('acme'), { as })).status, 403)
})

t.test('fixed parameters are checked after the schema, and errors are hidden', async t => {
  const { ask, logged } = await serve(t)
  t.match(await ask('GET /v1/queries/desk/dropping?org=open'), { status: 403, text: /schema drops/ })
  const forged = { org: 'acme', 'glyn.fixed': [{}], 'glyn:fixed': [{}] }
  t.equal((await ask('POST /v1/queries/desk/list', { body: forged })).status, 401)
  for (const [route, sent] of [
    ['GET /v1/queries/desk/broken'],
    ['GET /v1/watch/desk/broken'],
    ['POST /v1/watches', { body: { watches: [{ name: 'desk', question: 'broken' }] } }],
  ] as const) {
    const { text } = await ask(route, sent)
    t.match(text, /QUERY_FAILED.*request id/)
    t.notMatch(text, 'hunter2')
  }
  t.match(logged.join('\n'), /a request of a visitor failed: .*hunter2/)
})

t.test('only the listener’s own pages and the listed origins may ask', async t => {
  const { ask, url } = await serve(t)
  const sent = async (origin: string) => {
    const { status, headers } = await ask(list(), { headers: { origin } })
    return [status, headers.get('access-control-allow-origin')]
  }
  t.same(await sent('https://app.example.org'), [200, 'https://app.example.org'])
  t.same(await sent('https://other.example.org'), [403, null])
  const withToken = { as: 'master', headers: { origin: 'https://app.example.org' } }
  t.equal((await httpAt(url).ask(list(), withToken)).headers.get('access-control-allow-origin'), null)
})

t.test('an ungranted watch fails alone, and the others continue', async t => {
  const { follow } = await serve(t)
  const stream = await follow('POST /v1/watches', watches('acme', 'open'))
  t.match(await stream.until(/welcome/), /"watch":0,"error":\{"code":"UNAUTHORIZED"/)
  await node.execute('ticket', 'open/2', { type: 'Open', data: { text: 'news' } })
  t.match(await stream.until(/news/), '"answer":["welcome","news"]')
  stream.close()
})

t.test('each address has its own limits, which do not concern users', async t => {
  const visitorLimits = { requestsPerSecond: 1, burst: 3, watches: 1, bodyBytes: 100 }
  const { ask, follow, advance } = await serve(t, { visitorLimits })
  const open = await follow(watch(), from(1))
  t.match(await ask(watch(), from(1)), { status: 429, text: /visitors of one address may have 1 watches/ })
  const large = { ...from(1), body: { text: 'x'.repeat(100) } }
  t.match(await ask('POST /v1/queries/desk/raw', large), { status: 413, text: /for a visitor: 100 bytes/ })
  const limited = await ask(list(), from(1))
  t.same([limited.status, limited.headers.get('retry-after')], [429, '1'])
  t.equal((await ask(list(), from(2))).status, 200)
  t.equal((await ask(list(), { ...from(1), as: await provider.sign(ann) })).status, 200)
  await advance(1000)
  t.equal((await ask(list(), from(1))).status, 200)
  open.close()
})

t.test('many addresses cannot fill the queue of a query, even with questions that time out', async t => {
  const gate = Promise.withResolvers<void>()
  const held: number[] = []
  async function queryJson(name, question, parameters, options) {
    if (question === 'raw') {
      held.push(options.timeoutMs)
      await gate.promise
    }
    return await node.queryJson(name, question, parameters, options)
  }
  const { ask, advance } = await serve(t, {}, { ...node, queryJson })
  const slow = (number: number) => ask('GET /v1/queries/desk/raw?timeoutMs=5', from(number))
  const running = [1, 2, 3, 4, 5, 6, 7, 8].map(slow)
  await eventually(() => held.length === 8, 'eight questions run')
  await advance(5)
  for (const { json } of await Promise.all(running)) t.equal(json.error.code, 'TIMEOUT')
  let isRefused = false
  const ninth = slow(9).finally(() => (isRefused = true))
  while (!isRefused) await advance(5)
  t.match(await ninth, { status: 429, text: /visitors of one query may have 8 requests/ })
  t.same(held, Array(8).fill(10_000))
  t.equal((await ask(list('acme'), { as: await provider.sign(ann) })).status, 200, 'a user does not wait')
  t.equal(
    (await ask(`${list()}&after=now`, from(9))).status,
    200,
    'a question with `after` has another queue',
  )
  gate.resolve()
  t.equal((await ask(list(), from(9))).status, 200)
})

t.test('the watches of visitors leave users their room', async t => {
  const { watchesMax } = watchLimits
  Object.assign(watchLimits, { watchesMax: 1 })
  t.teardown(() => void Object.assign(watchLimits, { watchesMax }))
  const { follow } = await serve(t, {}, await startMemoryNode(t, application))
  const streams = [
    await follow(watch(), from(1)),
    await follow(watch(), from(2)),
    await follow(watch(), { as: await provider.sign(ann) }),
  ]
  t.same(
    streams.map(({ status }) => status),
    [200, 429, 200],
  )
  for (const stream of streams) stream.close()
})

t.test('only questions can be public, and only they need no provider', async t => {
  const refuses = (definition: object, message: RegExp) => t.throws(() => defineUsers(definition), message)
  refuses({ public: [] }, /public is \[\]; allowed: a function/)
  refuses({ public: allow => [allow.load(ticket, allow.anyId)] }, /only allow.query/)
  refuses({ public: allow => [allow.execute(ticket, 'a', ['Open'])] }, /only allow.query/)
  refuses(
    { public: allow => [allow.query(desk, 'list', { org: allow.idsWhere(ticket, () => true) })] },
    /only allow.query/,
  )
  refuses({ public: grants, may: rules.may }, /jwt is /)
  refuses({ public: grants, visitorLimits: { jwtBytes: 1 } }, /visitorLimits has "jwtBytes"/)
  refuses({ public: grants, visitorLimits: { watches: 0 } }, /visitorLimits.watches is 0/)
  refuses({}, /jwt is /)
})

t.test('givenUser and the test cluster act as a visitor', async t => {
  const users = defineUsers({ public: grants })
  const visitor = givenUser(users, null)
  visitor.may.query(desk, 'list', { org: 'open' }).mayNot.query(desk, 'dropping', { org: 'open' })
  t.throws(() => visitor.may.query(desk, 'list', { org: 'acme' }), /a visitor may not ask desk list/)
  t.throws(() => visitor.may.load(ticket, 'open/1'), /a visitor may not read/)
  givenUser({ ...rules, public: grants }, eve).may.query(desk, 'list', { org: 'open' })

  const cluster = await createTestCluster({ ...application, users })
  t.teardown(() => cluster.close())
  const [guest, unauthorized] = [cluster.as(null), { code: 'UNAUTHORIZED' }]
  t.same(await guest.query(desk, 'list', { org: 'open' }), [])
  await t.rejects(guest.query(desk, 'list', { org: 'acme' }), unauthorized)
  await t.rejects(guest.execute(ticket, 'open/1', { type: 'Open', data: {} }), unauthorized)
  await t.rejects(guest.loadAggregate(ticket, 'open/1'), unauthorized)
  await cluster.deploy({ users: rules })
  await t.rejects(guest.query(desk, 'list', { org: 'open' }), unauthorized)
})
