// A node without an access token, such as that of `dev`, refuses requests that have passed a proxy.
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import t from 'tap'
import { silentLog } from '../../src/core/log.ts'
import { createControlServer } from '../../src/server/control-server.ts'
import { startMemoryNode } from '../support/memory-node.ts'

async function start(t, { origins, token }: { origins?: string[]; token?: string }) {
  const tcp = { host: '127.0.0.1', port: 0, token }
  const server = await createControlServer({ node: await startMemoryNode(t), tcp, origins, log: silentLog })
  t.teardown(() => server.close())
  return (request: string, ...headers: string[]): Promise<string> => {
    const socket = connect(Number(new URL(server.url).port), '127.0.0.1')
    socket.write([`GET ${request}`, 'connection: close', ...headers, '\r\n'].join('\r\n'))
    return text(socket)
  }
}

const local = 'host: localhost'
const forwarded = 'x-forwarded-for: 192.0.2.1'
const served = /^HTTP\/1.1 200/
const refused = (sign: string) => new RegExp(`^HTTP/1.1 401.*through a proxy.*${sign}.*GLYN_HTTP_TOKEN`, 's')

t.test('without a token, only local requests and probes are served', async t => {
  const get = await start(t, { origins: ['https://glyn.example.org'] })
  t.match(await get('/v1/access HTTP/1.1', local), served)
  t.match(await get('/healthz HTTP/1.0', local, forwarded), served)
  t.match(await get('/v1/access HTTP/1.1', local, forwarded), refused('x-forwarded-for'))
  t.match(
    await get('/metrics HTTP/1.1', local, forwarded, 'authorization: Bearer any'),
    refused('x-forwarded-for'),
  )
  t.match(await get('/v1/access HTTP/1.0', local), refused('HTTP/1.0'), 'nginx adds no header')
  t.match(
    await get('/v1/access HTTP/1.1', 'host: glyn.example.org'),
    refused('public host'),
    'nor does HAProxy',
  )
  t.match(await get('/v1/access HTTP/1.1', 'host: unlisted.example.org'), /^HTTP\/1.1 401.*GLYN_HTTP_TOKEN/s)
})

t.test('with a token, a proxied request is served', async t => {
  const get = await start(t, { token: 'secret' })
  t.match(await get('/v1/access HTTP/1.1', local, forwarded, 'authorization: Bearer secret'), served)
})
