// A user of one tenant tries every route of the OpenAPI document on the data of another tenant.
import t from 'tap'
import { operations } from '../../../src/api/operations/operations.ts'
import { startMemoryNode } from '../../support/memory-node.ts'
import { ann, application, eve, withoutClaims } from './help-desk.ts'
import { provider, type Sent, serveUsers } from './served-users.ts'

const secret = 'the-secret-of-acme'
const id = 'acme/1'
const inPath = encodeURIComponent(id)
const asked = { name: 'desk', question: 'list', parameters: { org: 'acme' } }
const parameters = encodeURIComponent(JSON.stringify(asked.parameters))
const overwrite = { command: 'Open', data: { text: secret } }

/**
 * A request for each route that is open to users. It must work for a user of the tenant, which shows that the other
 * tenant is refused for lack of a permission. A route that is missing here must refuse all users.
 */
const requests: Readonly<Record<string, Sent & { readonly path: string }>> = {
  'POST /v1/aggregates/{type}/{id}/commands': {
    path: `/v1/aggregates/ticket/${inPath}/commands`,
    body: overwrite,
  },
  'POST /v1/commands': { path: '/v1/commands', body: { commands: [{ type: 'ticket', id, ...overwrite }] } },
  'POST /v1/batch': { path: '/v1/batch', lines: [{ type: 'ticket', id, ...overwrite }] },
  'GET /v1/aggregates/{type}/{id}': { path: `/v1/aggregates/ticket/${inPath}` },
  'GET /v1/aggregates/{type}/{id}/events': { path: `/v1/aggregates/ticket/${inPath}/events` },
  'GET /v1/events': { path: `/v1/events?aggregateType=ticket&aggregateId=${inPath}` },
  'GET /v1/queries/{name}/{question}': { path: '/v1/queries/desk/list?org=acme&after=now' },
  'POST /v1/queries/{name}/{question}': { path: '/v1/queries/desk/list?after=now', body: asked.parameters },
  'GET /v1/watch/{name}/{question}': { path: `/v1/watch/desk/list?after=now&parameters=${parameters}` },
  'POST /v1/watches': {
    path: '/v1/watches',
    body: { watches: [{ ...asked, parameters: JSON.stringify(asked.parameters), after: 'now' }] },
  },
}

/** These routes ignore credentials, and have no data of the application. */
const open = ['GET /healthz', 'GET /readyz', 'GET /']

t.test('no route lets a user read or change anything of another tenant', async t => {
  const node = await startMemoryNode(t, withoutClaims)
  const { ask, follow } = await serveUsers(t, node, { limits: { burst: 1000 } })
  const [owner, stranger] = [await provider.sign(ann), await provider.sign(eve)]
  await node.execute('ticket', id, { type: 'Open', data: { text: secret } })
  const { paths } = (await ask('GET /openapi.json', { as: 'master' })).json
  // The document repeats the routes of commands and questions for each loaded type and question.
  const general = Object.entries<object>(paths).filter(([path]) => !/\/(ticket|desk)\//.test(path))
  const routes = general.flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, { requestBody }]) => ({
      method: method.toUpperCase(),
      path,
      requestBody,
    })),
  )
  t.equal(routes.length, Object.keys(operations).length, 'the document has every route')

  async function attempt(route: string, sent: Sent): Promise<string> {
    const stream = await follow(route, sent)
    const text = await stream.until(new RegExp(`${secret}|"code":"\\w+"`))
    stream.close()
    return `${stream.status} ${text}`
  }

  for (const { method, path, requestBody } of routes) {
    const route = `${method} ${path}`
    const request = requests[route]
    if (request !== undefined) {
      const before = await node.heads()
      const refused = await attempt(`${method} ${request.path}`, { ...request, as: stranger })
      t.ok(
        refused.includes('"code":"FORBIDDEN"') && !refused.includes(secret),
        `${route} refuses: ${refused}`,
      )
      t.equal(await node.heads(), before, `${route} has changed nothing`)
      t.match(await attempt(`${method} ${request.path}`, { ...request, as: owner }), secret, `${route} works`)
      continue
    }
    const names = {
      type: 'ticket',
      id: inPath,
      name: 'desk',
      question: 'list',
      text: secret,
      of: `ticket%2F${inPath}`,
    }
    const filled = path.replaceAll(/\{(\w+)\}/g, (_, name) => names[name] ?? 'x')
    const isLines = 'application/x-ndjson' in (requestBody?.content ?? {})
    const body = requestBody === undefined ? {} : isLines ? { lines: [] } : { body: {} }
    for (const as of [stranger, owner]) {
      const response = await attempt(`${method} ${filled}`, { ...body, as })
      if (open.includes(route)) t.notMatch(response, secret, route)
      else t.match(response, /^403 .*(is not for signed-in users|only `glyn-node dev)/, route)
    }
  }
  t.same(
    Object.keys(requests).filter(route => !routes.some(({ method, path }) => `${method} ${path}` === route)),
    [],
  )
})

t.test('a route refuses users until its operation admits them', async t => {
  const node = await startMemoryNode(t, application)
  const route = 'GET /v1/aggregates/:type/:id/stats'
  const statusOf = async (): Promise<number> => {
    const { ask } = await serveUsers(t, node)
    return (await ask(`GET /v1/aggregates/ticket/${inPath}/stats`, { as: await provider.sign(ann) })).status
  }
  await node.execute('ticket', id, { type: 'Open', data: {} })
  t.equal(await statusOf(), 403, 'although the user has the permission `load`, which the route asks for')
  Object.assign(operations[route], { isForUsers: true })
  t.teardown(() => void Reflect.deleteProperty(operations[route], 'isForUsers'))
  t.equal(await statusOf(), 200)
})
