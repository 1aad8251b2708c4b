// Every client accepts only the answer to its own request, whatever stands between it and a real node.
import { once } from 'node:events'
import { createServer, type IncomingMessage, request as requestOf, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import t, { type Test } from 'tap'
import { createControlClient } from '../../src/client/control-client.ts'
import { createClient } from '../../src/client/fetch/index.ts'
import { refusedPath } from '../../src/client/own-answers.ts'
import { silentLog } from '../../src/core/log.ts'
import { createControlServer } from '../../src/server/control-server.ts'
import { directoryOf } from '../support/directory-of.ts'
import { runCli } from '../support/memory-io.ts'
import { startMemoryNode } from '../support/memory-node.ts'

type Handler = (request: IncomingMessage, response: ServerResponse) => void

const origin = 'https://shop.example'
const token = 'master'
const node = await startMemoryNode(t)
const tcp = { host: '127.0.0.1', port: 0, token }
const server = await createControlServer({ node, tcp, ticketOrigins: [origin], log: silentLog })
t.teardown(() => server.close())
const add = { type: 'Add', data: { by: 1 } }
const bob = { name: 'bob' }
await node.execute('counter', 'known', add)

/** Passes a request on to the node, and removes these headers from its response. */
const forward =
  (...removed: string[]): Handler =>
  (request, response) => {
    const { method, headers } = request
    const sent = requestOf(`${server.url}${request.url}`, { method, headers, agent: false }, answer => {
      for (const name of removed) delete answer.headers[name]
      answer.pipe(response.writeHead(answer.statusCode ?? 502, answer.headers))
    })
    request.pipe(sent)
  }

const ownJson: Handler = (request, response) =>
  void response
    .writeHead(200, { 'content-type': 'application/json' })
    .end(JSON.stringify({ message: 'maintenance', path: request.url }))

/** Starts a proxy, and returns a client of each kind for it. */
async function behind(t: Test, handle: Handler) {
  const probes: string[] = []
  const proxy = createServer((request, response) => {
    if (request.url === refusedPath) probes.push(request.url)
    handle(request, response)
  })
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => proxy.close().closeAllConnections())
  const url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`
  const control = createControlClient({ url, token })
  t.teardown(() => control.close())
  const ask = ['query', 'sum', 'echo', 'name=bob', '--json', '--url', url]
  const cli = (...flags: string[]) =>
    runCli(directoryOf(t), [...ask, ...flags], { env: { GLYN_HTTP_TOKEN: token } })
  return { url, probes, control, cli, page: createClient({ url, token }) }
}

/** Redirects to another path of the same origin, where `fetch` keeps the access token. */
const redirecting =
  (status: number, then = forward()): Handler =>
  (request, response) => {
    const { url = '' } = request
    if (!url.startsWith('/new/'))
      return void response.writeHead(status, { location: `/new${url}` }).end('<html>')
    request.url = url.slice('/new'.length)
    then(request, response)
  }

/** A refusal is retried until the timeout, so these calls are given a second address that works. */
const pageWithSpare = (url: string) => createClient({ url: [url, server.url ?? ''], token })

for (const status of [301, 302, 303])
  t.test(`after a ${status}, a page refuses the answer to another method`, async t => {
    const { page } = await behind(t, redirecting(status))
    const changed = { code: 'INVALID_CONFIGURATION', message: /a redirect at .* has turned POST into GET/ }
    await t.rejects(page.query('sum', 'echo', bob), changed)
    await t.rejects(page.execute('counter', 'a', add), changed)
    t.match(await page.loadAggregate('counter', 'known'), { sequence: 1 }, 'a GET is still a GET')
  })

for (const status of [307, 308])
  for (const removed of [[], ['glyn-method']])
    t.test(
      `a page follows a ${status} to a node ${removed.length > 0 ? 'without' : 'with'} the mark`,
      async t => {
        const { page } = await behind(t, redirecting(status, forward(...removed)))
        t.strictSame(await page.query('sum', 'echo', bob), bob)
        t.match(await page.execute('counter', 'a', add), { type: 'accepted' })
      },
    )

t.test('the clients for Node.js name a redirect', async t => {
  const { control } = await behind(t, redirecting(301))
  const named = { code: 'UNAVAILABLE', message: /redirects to "\/new\/v1\/.*" \(HTTP 301\)/ }
  await t.rejects(control.execute('counter', 'a', add), named)
  await t.rejects(control.query('sum', 'echo', bob), named)
  await t.rejects(control.loadEvents('counter', 'known'), named)
})

t.test('every client refuses the answer if a proxy follows the redirect itself', async t => {
  const { control, cli } = await behind(t, (request, response) => {
    request.method = 'GET'
    forward()(request, response)
  })
  await t.rejects(control.query('sum', 'echo', bob), { code: 'INVALID_CONFIGURATION' })
  t.match(await cli(), { code: 2, out: /^(?!.*bob)/s })
})

const foreign: Record<string, Handler> = {
  'every request': ownJson,
  'only questions': (request, response) =>
    (request.url?.startsWith('/v1/queries/') ? ownJson : forward())(request, response),
}
for (const [what, handle] of Object.entries(foreign))
  t.test(`the JSON of a proxy that answers ${what} is no result`, async t => {
    const { url, control, cli } = await behind(t, handle)
    const refused = { code: 'UNAVAILABLE', message: /a proxy at .* has answered in place of the node/ }
    await t.rejects(control.query('sum', 'echo', bob), refused)
    await t.rejects(control.queryJson('sum', 'echo', bob), refused)
    t.strictSame(await pageWithSpare(url).query('sum', 'echo', bob), bob)
    t.match(await cli('--timeout', '300ms'), { code: 4, out: /^(?!.*maintenance)/s })
  })

t.test('a proxy that begins to answer later is noticed, and so is its end', async t => {
  let handle = forward()
  const { control, probes } = await behind(t, (request, response) => handle(request, response))
  t.strictSame(await control.query('sum', 'echo', bob), bob)
  t.strictSame(probes, [], 'a marked result needs no probe')
  handle = ownJson
  await t.rejects(control.status(), { code: 'UNAVAILABLE' })
  handle = forward('glyn-method', 'x-request-id')
  t.strictSame(await control.query('sum', 'echo', bob), bob)
})

/** The probe goes one way, and all other requests go the other. */
const split =
  (probe: Handler, others: Handler): Handler =>
  (request, response) =>
    (request.url === refusedPath ? probe : others)(request, response)
const stripped = forward('glyn-method', 'x-request-id')
const working: Record<string, Handler> = {
  'an older node': forward('glyn-method'),
  'a proxy that removes headers': stripped,
  'a load balancer with nodes of two releases': split(forward(), forward('glyn-method')),
  'a gateway that answers unknown paths with JSON': split(ownJson, stripped),
  'a gateway that answers unknown paths with a page': split(
    (_, response) => response.end('<html>'),
    stripped,
  ),
  'a gateway that drops unknown paths': split(request => request.destroy(), stripped),
}
for (const [what, handle] of Object.entries(working))
  t.test(`${what} keeps working, with one probe for each client`, async t => {
    const { page, control, cli, probes } = await behind(t, handle)
    for (const client of [page, control, page, control])
      t.strictSame(await client.query('sum', 'echo', bob), bob)
    t.match(await cli(), { code: 0, out: '{"name":"bob"}' })
    t.equal(probes.length, 3)
  })

t.test('a page of another origin can read the mark, also that of the probe', async t => {
  const { ticket } = await createClient({ url: server.url ?? '', token }).createAnswerTicket(
    'sum',
    'echo',
    bob,
  )
  const headers = { origin, authorization: `Bearer ${ticket}` }
  for (const path of ['/v1/queries/sum/echo', refusedPath]) {
    const response = await fetch(server.url + path, { headers })
    await response.text()
    t.equal(response.headers.get('glyn-method'), 'GET', path)
    t.match(response.headers.get('access-control-expose-headers'), /\bglyn-method\b/, path)
  }
})
