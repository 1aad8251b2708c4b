// During the stop delay, the listeners serve as usual, but make their clients reconnect.
import { once } from 'node:events'
import { connect } from 'node:net'
import t from 'tap'
import { silentLog } from '../../src/core/log.ts'
import { serveNode } from '../../src/server/serve-node.ts'
import { eventually } from '../support/eventually.ts'
import { startMemoryNode } from '../support/memory-node.ts'
import { createVisitor, tls } from './web/visitor.ts'

/** The node finishes its stop only after the test. */
async function serve(t) {
  const node = await startMemoryNode(t)
  const stopped = Promise.withResolvers()
  const address = { host: '127.0.0.1', port: 0 }
  let endDelay: () => void
  const served = await serveNode({
    server: { log: silentLog, tcp: address, web: { ...address, tls } },
    stopDelayMs: 5000,
    async create({ onStopping }) {
      endDelay = onStopping
      return { ...node, close: () => stopped.promise }
    },
  })
  t.teardown(() => {
    stopped.resolve()
    return served.close()
  })
  return { ...served, beginDelay: () => void served.close(), endDelay }
}

t.test('each response of HTTP/1.1 closes its connection', async t => {
  const { url, web, beginDelay } = await serve(t)
  const visitor = createVisitor(t, web)
  async function expect(connection: string) {
    for (const response of [await fetch(`${url}/v1/access`), await visitor.fetch('/healthz')]) {
      await response.text()
      t.same([response.status, response.headers.get('connection')], [200, connection])
    }
  }
  await expect('keep-alive')
  beginDelay()
  await expect('close')
  // New connections are served too.
  await expect('close')
})

t.test('a connection that was idle throughout is closed when the delay ends', async t => {
  const { url, beginDelay, endDelay } = await serve(t)
  const socket = connect(new URL(url).port, '127.0.0.1')
  socket.write('GET /healthz HTTP/1.1\r\nhost: localhost\r\n\r\n')
  await once(socket, 'data')
  beginDelay()
  t.equal((await fetch(`${url}/healthz`)).status, 200)
  t.notOk(socket.closed, 'closing it earlier could cut a request that is on its way')
  endDelay()
  await t.resolves(eventually(() => socket.closed, 'it is closed', 15_000))
})

t.test('old and new connections of HTTP/2 get GOAWAY', async t => {
  const { web, beginDelay, endDelay } = await serve(t)
  const visitor = createVisitor(t, web, 'HTTP/2')
  const spare = createVisitor(t, web, 'HTTP/2').session()
  await once(spare, 'remoteSettings')
  for (const age of ['old', 'new']) {
    const sentAway = once(visitor.session(), 'goaway', { signal: AbortSignal.timeout(15_000) })
    t.same(await (await visitor.fetch('/healthz')).json(), { status: 'ok' })
    beginDelay()
    const [code] = await sentAway
    t.equal(code, 0, age)
  }
  t.notOk(spare.closed, 'a spare connection stays until the delay ends')
  endDelay()
  await t.resolves(eventually(() => spare.closed, 'it is sent away', 15_000))
})

t.test('a connection of HTTP/2 that never pauses gets GOAWAY too', async t => {
  const { web, beginDelay } = await serve(t)
  const session = createVisitor(t, web, 'HTTP/2').session()
  await once(session, 'remoteSettings')
  beginDelay()
  function isSentAway(): boolean {
    // A request that crosses GOAWAY is refused.
    if (!session.closed)
      session
        .request({ ':path': '/healthz' })
        .on('error', () => {})
        .resume()
    return session.closed
  }
  await t.resolves(eventually(isSentAway, 'it is sent away', 15_000))
})
