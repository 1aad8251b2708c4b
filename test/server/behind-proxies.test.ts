// What the listeners tell a cache, and what they say behind a proxy with a password or a path prefix.

import { once } from 'node:events'
import { createServer, request } from 'node:http'
import { join } from 'node:path'
import t from 'tap'
import { reachSocket } from '../../src/api/http/control-socket.ts'
import { operations } from '../../src/api/operations/operations.ts'
import { createControlClient } from '../../src/client/control-client.ts'
import { ann, application } from '../features/users/help-desk.ts'
import { provider, serveUsers } from '../features/users/served-users.ts'
import { createFolder } from '../support/memory-io.ts'
import { startMemoryNode } from '../support/memory-node.ts'
import { createVisitor, protocols } from './web/visitor.ts'

const question = '/v1/queries/desk/list?org=acme'
const asOperator = { authorization: 'Bearer master' }

t.test('no response of the API may be stored', async t => {
  const socketPath = join(await createFolder(t), 'control.sock')
  const node = await startMemoryNode(t, application)
  const { server } = await serveUsers(t, node, { protocol: 'HTTP/2', server: { socketPath } })
  const socket = await reachSocket(socketPath)
  t.teardown(socket.release)
  const asAnn = { authorization: `Bearer ${await provider.sign(ann)}` }
  const over = (visitor, headers) => async (path: string) => {
    const call = visitor.begin('GET', path, headers)
    call.body.end()
    const response = await call.response
    call.leave()
    return [response.status, response.headers.get('cache-control')]
  }
  const listeners = {
    '--http': over(createVisitor(t, server.url), asOperator),
    ...Object.fromEntries(
      protocols.map(name => [`--web, ${name}`, over(createVisitor(t, server.web, name), asAnn)]),
    ),
    async 'the control socket'(path: string) {
      const [response] = await once(
        request({ socketPath: socket.path, path, agent: false }).end(),
        'response',
      )
      response.destroy()
      return [response.statusCode, response.headers['cache-control']]
    },
  }
  const statuses = {
    [question]: 200,
    '/v1/watch/desk/list?parameters={"org":"acme"}': 200,
    '/healthz': 200,
    '/v1/nothing': 404,
    '/v1/%zz': 400,
  }
  for (const [name, get] of Object.entries(listeners))
    for (const [path, status] of Object.entries(statuses))
      t.same(await get(path), [status, 'no-store'], `${name}: ${path}`)
  t.same(await over(createVisitor(t, server.url), {})(question), [401, 'no-store'])

  // The page of the dashboard contains no data.
  for (const route of Object.keys(operations).filter(route => /^GET \/./.test(route))) {
    const [, caching] = await listeners['--http'](route.slice(4).replaceAll(/:\w+/g, 'x'))
    t.equal(caching, 'no-store', route)
  }
})

t.test('both listeners name a Basic password that a proxy has passed on', async t => {
  const { server } = await serveUsers(t, await startMemoryNode(t, application), { protocol: 'HTTP/2' })
  const headers = { authorization: `Basic ${btoa('team:preview')}` }
  for (const url of [server.url, server.web]) {
    const { fetch } = createVisitor(t, url)
    t.match(await (await fetch(question, { headers })).json(), {
      error: { code: 'UNAUTHORIZED', message: /has a Basic password.*proxy.*remove the header/ },
    })
    t.same(await (await fetch('/healthz', { headers })).json(), { status: 'ok' })
  }
})

t.test('a client names the proxy that refuses its token for lack of a password', async t => {
  const proxy = createServer((_, response) => response.writeHead(401).end('<h1>Authorization Required</h1>'))
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  const client = createControlClient({ url: `http://127.0.0.1:${proxy.address().port}`, token: 'master' })
  t.teardown(async () => {
    await client.close()
    await once(proxy.close(), 'close')
  })
  await t.rejects(client.status(), { code: 'UNAVAILABLE', message: /a proxy at .* Basic password/ })
})

t.test('the server of the OpenAPI document is the folder from which it was loaded', async t => {
  const { ask } = await serveUsers(t, await startMemoryNode(t, application))
  const { servers } = (await ask('GET /openapi.json', { as: 'master' })).json
  for (const folder of ['https://proxy.test/', 'https://proxy.test/tools/glyn/'])
    t.equal(new URL(servers[0].url, `${folder}openapi.json`).href, folder)
})
