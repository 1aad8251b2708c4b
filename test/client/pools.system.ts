// Everyday CLI commands connect through `node:http`, and everything else through undici. Both must behave alike.
import { once } from 'node:events'
import { mkdirSync } from 'node:fs'
import { createServer as createHttpServer } from 'node:http'
import { createSecureServer } from 'node:http2'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import t from 'tap'
import { bindSocket } from '../../src/api/http/control-socket.ts'
import { ndjson } from '../../src/api/http/media-types.ts'
import { createHttpCalls } from '../../src/client/http-calls.ts'
import { openLightPool } from '../../src/client/light-pool.ts'
import { openUndiciPool } from '../../src/client/undici-pool.ts'
import { read, serve } from '../server/tls-server.ts'
import { eventually } from '../support/eventually.ts'
import { createFolder } from '../support/memory-io.ts'

const patientMs = 60_000
const streamHead = `HTTP/1.1 200 OK\r\ncontent-type: ${ndjson}\r\ntransfer-encoding: chunked\r\n\r\n2\r\na\n\r\n`

/** Starts a server that passes the socket to `answer` when a request arrives. */
async function serveRaw(t, answer, protocol = 'http') {
  const server = createServer(socket => {
    socket.on('error', () => {}).once('data', () => answer(socket))
    t.teardown(() => socket.destroy())
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => void server.close())
  return { url: `${protocol}://127.0.0.1:${server.address().port}` }
}

const call = (calls, more = {}) =>
  calls.call({ method: 'GET', path: '/v1/access', timeoutMs: patientMs, ...more })

const open = (calls, more = {}) =>
  calls.stream({
    method: 'GET',
    path: '/',
    headers: {},
    silenceMsMax: patientMs,
    signal: new AbortController().signal,
    ...more,
  })

const readAll = async (calls, more) => await text(await open(calls, more))

/** Asserts that both pools have the same result or the same error, and that it matches. */
async function areAlike(t, target, use, expected) {
  const [light, undici] = await Promise.all(
    [openLightPool, openUndiciPool].map(async openPool => {
      const calls = createHttpCalls({ ...target, openPool })
      try {
        return { result: await use(calls) }
      } catch (error) {
        const { code, message } = calls.explain(error)
        return { code, message }
      } finally {
        await calls.close()
      }
    }),
  )
  t.strictSame(light, undici)
  t.match(light, expected)
}

t.test('a request arrives with the same headers and body, also through a long socket path', async t => {
  const folder = join(await createFolder(t), 'long'.repeat(30))
  mkdirSync(folder)
  const socketPath = join(folder, 'control.sock')
  const server = createHttpServer(async (request, response) =>
    response.end(JSON.stringify({ url: request.url, headers: request.headers, body: await text(request) })),
  )
  await bindSocket(socketPath, async path => void (await once(server.listen(path), 'listening')))
  t.teardown(() => void server.close())
  await areAlike(t, { socketPath, token: 'secret' }, calls => call(calls, { method: 'POST', body: 'é' }), {
    result: { headers: { authorization: 'Bearer secret', 'content-length': '4' }, body: '"é"' },
  })
  await areAlike(t, { socketPath, token: '€' }, call, {
    message: /the access token or another header has an invalid character/,
  })
  await areAlike(t, { socketPath: join(folder, 'gone.sock') }, call, { code: 'NODE_NOT_RUNNING' })
})

t.test('a broken connection is reported alike', async t => {
  const cases = [
    [socket => socket.end(), /the server closed it/],
    [socket => socket.resetAndDestroy(), /ECONNRESET/],
    [socket => socket.end('SSH-2.0\r\n'), /is not valid HTTP\/1.1/],
    [socket => socket.end(`${streamHead}no size\r\n`), /is not valid HTTP\/1.1/],
    [socket => socket.end(streamHead), /the server closed it/],
  ]
  for (const [answer, message] of cases)
    await areAlike(t, await serveRaw(t, answer), readAll, { code: 'UNAVAILABLE', message })
})

t.test('every wait has the same deadline', async t => {
  const silent = await serveRaw(t, () => {})
  const stalled = await serveRaw(t, socket => socket.write(streamHead))
  await Promise.all([
    areAlike(t, await serveRaw(t, () => {}, 'https'), call, { message: /CONNECT_TIMEOUT/ }),
    areAlike(t, silent, calls => call(calls, { timeoutMs: 50 }), { message: /did not answer within 50 ms/ }),
    areAlike(t, silent, calls => open(calls, { beginMsMax: 50 }), { message: /did not begin to answer/ }),
    areAlike(t, stalled, calls => readAll(calls, { beginMsMax: patientMs, silenceMsMax: 50 }), {
      message: /sent nothing for too long/,
    }),
  ])
})

t.test('a stream ends when its signal aborts or its reader leaves, and frees the connection', async t => {
  const closed = []
  const target = await serveRaw(t, socket => {
    closed.push(new Promise(resolve => socket.once('close', resolve)))
    socket.write(streamHead)
  })
  async function abort(calls) {
    const stop = new AbortController()
    try {
      for await (const _ of await open(calls, { signal: stop.signal })) stop.abort()
    } catch (error) {
      return error.name
    }
  }
  await areAlike(t, target, abort, { result: 'AbortError' })
  async function leave(calls) {
    for await (const chunk of await open(calls)) return String(chunk)
  }
  await areAlike(t, target, leave, { result: 'a\n' })
  t.equal((await Promise.all(closed)).length, 4)
})

t.test('the pause of a slow reader is not the silence of the server', async t => {
  const { promise, resolve } = Promise.withResolvers()
  const target = await serveRaw(t, socket => socket.write(streamHead, () => resolve(socket)))
  const calls = createHttpCalls({ ...target, openPool: openLightPool })
  const body = await open(calls, { beginMsMax: patientMs, silenceMsMax: 50 })
  const chunks = body[Symbol.asyncIterator]()
  await chunks.next()
  await sleep(100)
  const served = await promise
  served.end('2\r\nb\n\r\n0\r\n\r\n')
  await once(served, 'close')
  t.equal(await text(chunks), 'b\n')
})

t.test('certificates are used and checked alike', async t => {
  const { url } = await serve(t)
  const tls = { ca: await read('ca.crt') }
  await areAlike(t, { url, tls, token: 'master' }, call, { result: { verbs: Array } })
  await areAlike(t, { url, token: 'master' }, call, { message: /a CA that this machine does not trust/ })
  await areAlike(t, { url: url.replace('https', 'http') }, call, { message: /use an https:\/\/ address/ })
  const own = { ...tls, cert: await read('billing.crt'), key: await read('billing.key') }
  await areAlike(t, { url, tls: own }, call, { code: 'UNAUTHORIZED', message: /billing/ })
  const plain = await serveRaw(t, socket => socket.end('HTTP/1.1 400 Bad Request\r\n\r\n'), 'https')
  await areAlike(t, plain, call, { message: /does not use TLS/ })
})

t.test('both speak HTTP/1.1 to a proxy that prefers HTTP/2', async t => {
  const options = { cert: await read('server.crt'), key: await read('server.key'), allowHTTP1: true }
  const server = createSecureServer(options, (request, response) =>
    response.writeHead(200, { 'content-type': ndjson }).end(request.httpVersion),
  )
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => void server.close())
  const target = { url: `https://127.0.0.1:${server.address().port}`, tls: { ca: await read('ca.crt') } }
  await areAlike(t, target, readAll, { result: '1.1' })
})

t.test('an informational response and a body in pieces give one result', async t => {
  const target = await serveRaw(t, socket => {
    socket.write('HTTP/1.1 103 Early Hints\r\nglyn-method: PUT\r\n\r\n')
    socket.write('HTTP/1.1 200 OK\r\nglyn-method: GET\r\ntransfer-encoding: chunked\r\n\r\n')
    // The pieces split the two bytes of the letter.
    socket.write('2\r\n"\xc3\r\n2\r\n\xa4"\r\n0\r\n\r\n', 'latin1')
  })
  await areAlike(t, target, call, { result: 'ä' })
})

t.test('a call that is aborted while it waits for a connection is never sent', async t => {
  for (const earlier of [0, 64]) {
    const held = []
    const paths = []
    const server = createHttpServer((request, response) => {
      paths.push(request.url)
      response.setHeader('glyn-method', 'GET')
      if (request.url === '/held') held.push(response)
      else response.end('{}')
    })
    await once(server.listen(0, '127.0.0.1'), 'listening')
    const calls = createHttpCalls({
      url: `http://127.0.0.1:${server.address().port}`,
      openPool: openUndiciPool,
    })
    t.teardown(() => calls.close().then(() => server.close()))
    const holding = Array.from({ length: earlier }, () => call(calls, { path: '/held' }))
    const caller = new AbortController()
    const aborted = call(calls, { path: '/aborted', signal: caller.signal })
    caller.abort(new Error('never mind'))
    await t.rejects(aborted, { message: 'never mind' })
    await eventually(() => held.length === earlier, 'the pool is in use')
    for (const response of held) response.end('{}')
    await Promise.all(holding)
    for (let count = 0; count < 3; count += 1) await call(calls, { path: '/later' })
    t.strictSame(paths.slice(earlier), ['/later', '/later', '/later'])
  }
})
