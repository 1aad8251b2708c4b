// Pages behind a proxy that decodes %2F. test/edge/nginx.edge.ts has the real proxy.
import t from 'tap'
import { operations } from '../../src/api/operations/operations.ts'
import { isAmbiguousPath, probePath } from '../../src/client/decoding-proxy.ts'
import { createClient } from '../../src/client/fetch/index.ts'
import { patternOf } from '../../src/server/split-path.ts'
import { ann, application } from '../features/users/help-desk.ts'
import { provider, serveUsers } from '../features/users/served-users.ts'
import { startMemoryNode } from '../support/memory-node.ts'

const node = await startMemoryNode(t, application)
const { url, ask } = await serveUsers(t, node)
const jwt = await provider.sign(ann)
const message = /proxy.* deploy\/nginx\.conf/

t.test('every name that would be decoded to another route counts as ambiguous', async t => {
  const routes = Object.keys(operations)
  const anyRoute = patternOf(routes)
  const words = [...new Set(routes.flatMap(route => route.split('/').slice(1))), 'x']
  const names = words.flatMap(first => words.map(second => `${first}/${second}`))
  const misrouted = routes
    .filter(route => /:(id|of|text|question)\b/.test(route))
    .flatMap(route => names.map(name => route.replace(/:(id|of|text|question)\b/, encodeURIComponent(name))))
    .filter(call => anyRoute.test(decodeURIComponent(call)))
  t.ok(misrouted.length > 0)
  t.same(
    misrouted.filter(call => !isAmbiguousPath(call)),
    [],
  )
  for (const id of ['a%2F', '%2Fa', 'a%2F%2Fb', 'a%2F..%2Fb', 'a%2F.', '..'])
    for (const rest of ['', '?at=1', '/commands'])
      t.ok(isAmbiguousPath(`/v1/aggregates/t/${id}${rest}`), id + rest)
  for (const id of ['a', 'acme%2F17', 'a%2Feventsx', 'a..b', 'a?x=%2F%2F'])
    t.notOk(isAmbiguousPath(`/v1/aggregates/t/${id}`), id)
})

t.test('a signed-in user gets an error that names the proxy', async t => {
  const client = createClient({
    url,
    jwt: () => jwt,
    fetch: (to, init) => fetch(to.replaceAll('%2F', '/'), init),
  })
  for (const id of ['acme/17', 'acme/events'])
    await t.rejects(client.loadAggregate('ticket', id), { message }, id)
})

t.test('without such a proxy, one probe serves all calls, and ordinary ids need none', async t => {
  let probes = 0
  const counting = (to, init) => {
    if (to.endsWith(probePath)) probes += 1
    return fetch(to, init)
  }
  const client = createClient({ url, token: 'master', fetch: counting })
  for (const id of ['acme/17', 'acme/events', 'acme//17'])
    await node.execute('ticket', id, { type: 'Open', data: {} })
  await client.loadAggregate('ticket', 'acme/17')
  t.equal(probes, 0)
  for (const id of ['acme/events', 'acme//17'])
    t.match(await client.loadAggregate('ticket', id), { aggregate: { id } })
  t.equal(probes, 1)
})

t.test('a page of another origin may probe, and read why its path has no route', async t => {
  const origin = 'https://app.example.org'
  for (const path of [probePath, probePath.replace('%2F', '/'), '/v1/aggregates/ticket/acme/17']) {
    const preflight = await ask(`OPTIONS ${path}`, {
      headers: { origin, 'access-control-request-method': 'GET' },
    })
    const response = await ask(`GET ${path}`, { as: jwt, headers: { origin } })
    t.same([preflight.status, response.headers.get('access-control-allow-origin')], [204, origin], path)
  }
})

t.test('any other unknown path gets an error without advice about proxies', async t => {
  const { status, text } = await ask('GET /v1/unknown', { as: 'master' })
  t.equal(status, 404)
  t.has(JSON.parse(text).error, {
    code: 'INVALID_ARGUMENT',
    message: 'there is no GET /v1/unknown; GET /openapi.json lists the routes',
  })
})

t.test('the holder of a ticket learns of the proxy too', async t => {
  const { ticket } = await createClient({ url, token: 'master' }).createEventsTicket('ticket', 'acme/17')
  t.match(await ask('GET /v1/aggregates/ticket/acme/17/events', { as: ticket }), {
    status: 404,
    text: message,
  })
})
