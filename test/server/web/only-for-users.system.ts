// The public listener serves the operations of signed-in users and two probes, and nothing else of the API.
import { readFileSync } from 'node:fs'
import t from 'tap'
import { operations } from '../../../src/api/operations/operations.ts'
import { silentLog } from '../../../src/core/log.ts'
import { createControlServer } from '../../../src/server/control-server.ts'
import { ann, application } from '../../features/users/help-desk.ts'
import { httpAt, provider, serveUsers } from '../../features/users/served-users.ts'
import { startMemoryNode } from '../../support/memory-node.ts'
import { certificates } from '../tls-server.ts'
import { createVisitor, protocols, tls } from './visitor.ts'

t.setTimeout(300_000)

const node = await startMemoryNode(t, application)
const asAnn = await provider.sign(ann)
const question = '/v1/queries/desk/list?org=acme'
const address = { host: '127.0.0.1', port: 0 }
const bearer = (token?: string) => (token === undefined ? {} : { authorization: `Bearer ${token}` })

for (const protocol of protocols) {
  t.test(`${protocol}: every operation of the OpenAPI document that is not for users is refused`, async t => {
    const tcp = { ...address, token: 'master', tls: { ...tls, clientCa: `${certificates}/ca.crt` } }
    const { server, visitor } = await serveUsers(t, node, {
      protocol,
      limits: { burst: 1000 },
      server: { users: 'development', tcp },
    })
    const operator = createVisitor(t, server.url)
    const post = async (path: string, body: object) => {
      const headers = { ...bearer('master'), 'content-type': 'application/json' }
      return await (
        await operator.fetch(path, { method: 'POST', headers, body: JSON.stringify(body) })
      ).json()
    }
    const { token } = await post('/v1/tokens', { name: 'billing', may: ['*'] })
    t.teardown(() => node.tokens.revoke('billing'))
    const { ticket } = await post('/v1/tickets/queries/desk/list', { parameters: { org: 'acme' } })
    const [cert, key] = ['crt', 'key'].map(ending => readFileSync(`${certificates}/billing.${ending}`))
    const certified = createVisitor(t, server.web, protocol, { cert, key })
    for (const as of ['master', token, ticket])
      t.equal((await operator.fetch(question, { headers: bearer(as) })).status, 200, 'it works on --http')
    t.equal((await createVisitor(t, server.url, 'HTTP/1.1', { cert, key }).fetch(question)).status, 200)

    const { paths } = await (await operator.fetch('/openapi.json', { headers: bearer('master') })).json()
    let count = 0
    for (const [pattern, methods] of Object.entries<object>(paths))
      for (const [verb, { description = '' }] of Object.entries(methods)) {
        // The document repeats the routes of commands and questions for each loaded type and question.
        if (/\/(ticket|handle|desk)\//.test(pattern)) continue
        count += 1
        const [method, path] = [verb.toUpperCase(), pattern.replaceAll(/\{\w+\}/g, 'x')]
        if (path === '/healthz' || path === '/readyz') continue
        const isForUsers = description.includes('accepts the JWT of a signed-in user')
        const callers = [undefined, 'master', token, ticket, ...(isForUsers ? [] : [asAnn])]
        const responses = await Promise.all([
          ...callers.map(as => visitor.fetch(path, { method, headers: bearer(as) })),
          visitor.fetch(`${path}?ticket=${ticket}`, { method }),
          visitor.fetch(path.replace('/v1', '/%76%31'), { method, headers: bearer('master') }),
          certified.fetch(path, { method }),
        ])
        await Promise.all(responses.map(response => response.text()))
        t.same(
          [...new Set(responses.map(({ status }) => status))],
          [isForUsers ? 401 : 404],
          `${method} ${pattern}`,
        )
        if (isForUsers) {
          const response = await visitor.fetch(path, { method, headers: bearer(asAnn) })
          t.notMatch(await response.text(), 'the public listener', 'it is served to a user')
        }
      }
    t.equal(count, Object.keys(operations).length, 'the document has every operation')

    const { jwt } = await post('/v1/dev/sign-in', { subject: 'ann', claims: { org: 'acme', role: 'admin' } })
    t.equal((await visitor.fetch(question, { headers: bearer(jwt) })).status, 200, 'a JWT of `dev` works')
  })

  t.test(`${protocol}: a JWT is accepted from the listener's own pages and the listed origins`, async t => {
    const origins = ['https://dashboard.example.org']
    const { ask, server } = await serveUsers(t, node, { protocol, server: { origins } })
    const from = async (headers: Record<string, string>, route = `GET ${question}`) => {
      const response = await ask(route, { ...(route.startsWith('GET') && { as: asAnn }), headers })
      return [response.status, response.headers.get('access-control-allow-origin')]
    }
    const [listed, other] = ['https://app.example.org', 'https://other.example.org']
    t.same(await from({ origin: server.web }), [200, null])
    t.same(await from({ origin: other, host: 'other.example.org' }), [200, null], 'any name may be its own')
    t.same(await from({ origin: other, 'sec-fetch-site': 'same-origin' }), [200, null], 'behind a proxy')
    t.same(await from({ origin: listed }), [200, listed])
    for (const origin of [other, 'https://undefined', 'null', ...origins])
      t.same(await from({ origin }), [403, null])
    t.same(await from({ 'sec-fetch-site': 'cross-site' }), [403, null])
    const preflight = { 'access-control-request-method': 'POST' }
    t.same(await from({ ...preflight, origin: listed }, 'OPTIONS /v1/commands'), [204, listed])
    t.same(await from({ ...preflight, origin: other }, 'OPTIONS /v1/commands'), [403, null])
    t.same(await from({ ...preflight, origin: listed }, 'OPTIONS /v1/tokens'), [404, null])
    t.equal((await ask(`GET ${question}`, { headers: { cookie: `jwt=${asAnn}` } })).status, 401)
  })
}

t.test('without users there is no /v1, and the probes give no details', async t => {
  const server = await createControlServer({ web: address, log: silentLog })
  t.teardown(() => server.close())
  const { ask } = httpAt(server.web)
  const probes = async () =>
    (await Promise.all([ask('GET /healthz'), ask('GET /readyz')])).map(({ text }) => JSON.parse(text))
  const notReady = { error: { code: 'UNAVAILABLE', message: 'this node is not ready', retryable: true } }
  server.progress('joining via 10.0.0.7')
  t.strictSame(await probes(), [{ status: 'ok' }, notReady])
  t.strictSame((await ask('GET /')).json, notReady)
  let reason = 'the query payroll is being built'
  server.attach({ ...node, readiness: () => ({ isReady: reason === null, reason }) })
  t.strictSame(await probes(), [{ status: 'ok' }, notReady])
  reason = null
  t.strictSame(await probes(), [{ status: 'ok' }, { status: 'ready' }])
  for (const sent of [{}, { as: asAnn }])
    t.match(await ask(`GET ${question}`, sent), { status: 404, text: /only with --users/ })
  server.refuseCalls()
  t.strictSame(await probes(), [{ status: 'ok' }, notReady])
})
