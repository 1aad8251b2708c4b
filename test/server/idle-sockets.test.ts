// A connection that is silent for too long is cut, unless it waits for an answer.
import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import { createServer, request as httpRequest, type RequestListener } from 'node:http'
import { createServer as createTlsServer, request as httpsRequest } from 'node:https'
import { type AddressInfo, connect } from 'node:net'
import { join } from 'node:path'
import type { TLSSocket } from 'node:tls'
import t, { type Test } from 'tap'
import { silentLog } from '../../src/core/log.ts'
import { createControlServer } from '../../src/server/control-server.ts'
import { watchIdleSockets } from '../../src/server/idle-sockets.ts'
import { collectGarbage } from '../support/collect-garbage.ts'
import { eventually } from '../support/eventually.ts'

/** A server whose connections time out once a call is `whole` or `begun`, and that answers only after a timeout. */
async function setUp(t: Test, moment: 'whole' | 'begun'): Promise<number> {
  const server = createServer((request, response) => {
    const growSilent = (): void => void request.socket.setTimeout(1)
    if (moment === 'begun') growSilent()
    else request.resume().once('end', growSilent)
    server.once('timeout', () => response.end('late'))
  })
  watchIdleSockets(server)
  await new Promise<void>(done => server.listen(0, '127.0.0.1', done))
  t.teardown(() => {
    server.closeAllConnections()
    server.close()
  })
  return (server.address() as AddressInfo).port
}

t.test('a call that was read as a whole gets its answer, however long the server was silent', async t => {
  const port = await setUp(t, 'whole')
  const text = await new Promise<string>((resolve, reject) => {
    const call = httpRequest({ port, host: '127.0.0.1', method: 'POST' }, response => {
      response.setEncoding('utf8').once('data', resolve)
    })
    call.once('error', reject).end('body')
  })
  t.equal(text, 'late')
})

t.test('a caller that stops in the middle of its call is cut', async t => {
  const socket = connect(await setUp(t, 'begun'), '127.0.0.1')
  const answer = new Promise<string>(resolve => {
    let text = ''
    socket.setEncoding('utf8').on('data', chunk => {
      text += chunk
    })
    socket.once('close', () => resolve(text)).on('error', () => {})
  })
  socket.write('POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 9\r\n\r\nhalf')
  t.equal(await answer, '')
})

async function serveTls(t: Test, answer: RequestListener) {
  const read = (name: string) => readFile(join(import.meta.dirname, 'certificates', name))
  const server = createTlsServer({ cert: await read('server.crt'), key: await read('server.key') })
  const sockets = watchIdleSockets(server)
  server.on('request', answer)
  await new Promise<void>(done => server.listen(0, '127.0.0.1', done))
  t.teardown(() => {
    server.closeAllConnections()
    server.close()
  })
  const { port } = server.address() as AddressInfo
  const ca = await read('ca.crt')
  const ask = (): Promise<string> =>
    new Promise((resolve, reject) => {
      const call = httpsRequest({ port, host: '127.0.0.1', ca, agent: false }, response => {
        response.setEncoding('utf8').once('data', resolve)
      })
      call.once('error', reject).end()
    })
  return { server, sockets, port, ask }
}

t.test('a closing server with TLS ends calls under way, and who never begins to speak TLS', async t => {
  const { server, sockets, port, ask } = await serveTls(t, (_, response) => {
    server.close()
    sockets.close()
    silent.once('close', () => response.end('whole'))
  })
  const accepted = once(server, 'connection')
  const silent = connect(port, '127.0.0.1').on('error', () => {})
  await accepted
  const closed = once(server, 'close')
  t.equal(await ask(), 'whole')
  await closed
})

t.test('a connection with TLS that has ended is forgotten', async t => {
  const { server, ask } = await serveTls(t, (_, response) => void response.end('x'))
  const seen: WeakRef<TLSSocket>[] = []
  server.on('secureConnection', socket => void seen.push(new WeakRef(socket)))
  for (let n = 0; n < 20; n += 1) await ask()
  const left = (): number => seen.filter(each => each.deref() !== undefined).length
  await eventually(
    () => {
      collectGarbage()
      // Node itself may hold the last one for a while.
      return left() <= 2
    },
    () => `${left()} of ${seen.length} are left`,
  )
})

t.test(
  'callers are told how long a connection is kept, which a load balancer in front has to know',
  async t => {
    for (const [keepAliveMs, told] of [
      [undefined, 'timeout=72'],
      [660_000, 'timeout=660'],
    ] as const) {
      const tcp = { host: '127.0.0.1', port: 0 }
      const server = await createControlServer({ tcp, keepAliveMs, log: silentLog })
      t.teardown(() => server.close())
      const { headers } = await fetch(`${server.url}/healthz`)
      t.equal(headers.get('keep-alive'), told)
    }
  },
)
