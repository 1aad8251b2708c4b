// The load generator's HTTP client counts only complete, successful responses.
import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import t, { type Test } from 'tap'
import { createHttpClient } from '../../bench/load/http-client.ts'

async function serve(t: Test, listener: RequestListener) {
  const server = createServer(listener)
  const seen = { connections: 0 }
  server.on('connection', () => (seen.connections += 1))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const { port } = server.address() as AddressInfo
  const client = createHttpClient(`http://127.0.0.1:${port}`, { authorization: 'Bearer secret' })
  t.teardown(() => {
    client.close()
    server.close().closeAllConnections()
  })
  return { client, seen }
}

const echo: RequestListener = async (request, response) => {
  const { method, url, headers } = request
  response.end(
    JSON.stringify({ method, url, authorization: headers.authorization, body: await text(request) }),
  )
}

t.test('requests arrive intact, and a response can span many reads', async t => {
  const { client } = await serve(t, echo)
  const authorization = 'Bearer secret'
  t.same(await client.call('/a?b=1'), { method: 'GET', url: '/a?b=1', authorization, body: '' })
  const long = 'é'.repeat(100_000)
  t.same(await client.call('/c', long), { method: 'POST', url: '/c', authorization, body: `"${long}"` })
})

t.test('each request in flight has a connection, which later requests reuse', async t => {
  const { client, seen } = await serve(t, echo)
  const paths = ['/1', '/2', '/3']
  for (let round = 0; round < 2; round += 1) {
    const responses = await Promise.all(paths.map(path => client.call(path)))
    t.same(
      responses.map(response => (response as { readonly url: string }).url),
      paths,
    )
  }
  t.equal(seen.connections, 3)
})

t.test('a rejection, a truncated response and a response of unknown length are failures', async t => {
  const { client } = await serve(t, ({ url }, response) => {
    if (url === '/rejected') {
      response.statusCode = 422
      response.end('too much')
    } else if (url === '/truncated')
      response.writeHead(200, { 'content-length': 10 }).write('1', () => response.socket?.end())
    else if (url === '/chunked') response.writeHead(200).write('1')
    else response.end('7')
  })
  await t.rejects(client.call('/rejected'), /responded with 422: too much/)
  await t.rejects(client.call('/truncated'), /closed the connection/)
  await t.rejects(client.call('/chunked'), /has no content-length/)
  t.equal(await client.call('/'), 7, 'a broken connection is not reused')
})
