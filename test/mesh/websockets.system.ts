// The mesh over WebSockets on loopback. test/edge/websockets.edge.ts puts real nodes behind nginx.
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer, request } from 'node:http'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import tls from 'node:tls'
import t from 'tap'
import { connect } from '../../src/client/connect.ts'
import { silentLog } from '../../src/core/log.ts'
import { createSwarmKey } from '../../src/mesh/libp2p/swarm-key.ts'
import { toMultiaddr } from '../../src/mesh/listen-address.ts'
import { createNode } from '../../src/node/create-node.ts'
import { createFolder } from '../support/memory-io.ts'
import { introduce, startCluster, startMesh, untilConnected } from './libp2p-cluster.ts'
import { until } from './real-clock.ts'

const secret = createSwarmKey()
const listen = [toMultiaddr('ws://127.0.0.1:0/glyn/a')]
const soon = () => ({ signal: AbortSignal.timeout(60_000) })
const portOf = peer => Number(/\/tcp\/(\d+)/.exec(peer.addresses()[0])[1])
const certificate = (name: string): string => join(import.meta.dirname, '../server/certificates', name)

t.test('WebSocket code loads at the first such address, also that of a member', async t => {
  const isLoaded = () =>
    Object.keys(createRequire(import.meta.url).cache).some(file => /[/\\]ws[/\\]lib/.test(file))
  const [a] = await startCluster(t, 2, { secret })
  t.equal(isLoaded(), false)
  const paths: string[] = []
  const server = createServer((request, response) => {
    paths.push(request.url)
    response.writeHead(502).end()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => server.close())
  const addresses = [toMultiaddr(`ws://127.0.0.1:${server.address().port}/glyn/a%20b`)]
  a.setMembers([{ peerId: '12D3KooWKepjtjQmHcms4QEQ71TMJKZ6Ye336aW4LfWMQHFVcc7p', addresses }])
  await until('the member is dialled', () => paths.length > 0)
  t.same([isLoaded(), paths[0]], [true, '/glyn/a%20b'])
})

t.test('large frames arrive in order, in both directions at once', async t => {
  const received = new Map<string, number[]>()
  const [a, b] = await startCluster(t, 2, { secret, listen }, mesh =>
    mesh.handle('bulk', (from, frame) => received.set(from, [...(received.get(from) ?? []), frame.at(-1)])),
  )
  const numbers = [1, 2, 3, 4, 5, 6]
  for (const number of numbers) {
    a.send(b.peerId, 'bulk', new Uint8Array(2_000_000).fill(number))
    b.send(a.peerId, 'bulk', new Uint8Array(2_000_000).fill(number))
  }
  await until('all have arrived', () => [...received.values()].flat().length === 12)
  t.same([...received.values()], [numbers, numbers])
})

t.test('a reader that pauses stops the writer, until it resumes', async t => {
  const { WebSocket, WebSocketServer } = await import('ws')
  const { WebSocketConnection } = await import('../../src/mesh/libp2p/websocket/connection.ts')
  const server = new WebSocketServer({ host: '127.0.0.1', port: 0 })
  t.teardown(() => server.close())
  await once(server, 'listening')
  const near = new WebSocket(`ws://127.0.0.1:${server.address().port}`)
  t.teardown(() => near.terminate())
  const [[far]] = await Promise.all([once(server, 'connection'), once(near, 'open')])
  const log = (await startMesh(t)).libp2p.logger.forComponent('test')
  const [writer, reader] = [near, far].map(socket => new WebSocketConnection(socket, { log }))
  let [sent, received] = [0, 0]
  reader.addEventListener('message', ({ data }) => {
    received += data.byteLength
  })
  reader.pause()
  const bytesMax = 100_000_000
  // The kernel's buffers fill first.
  for (let hasRoom = true; hasRoom && sent < bytesMax; sent += 65_536) {
    hasRoom = writer.send(new Uint8Array(65_536))
    await new Promise(setImmediate)
  }
  t.ok(sent < bytesMax, 'the writer is told to wait')
  t.equal(reader.readBufferLength, 0, 'the reader buffers nothing')
  const drained = once(writer, 'drain')
  reader.resume()
  await drained
  await until('all has arrived', () => received === sent)
})

t.test('the listener refuses web pages, other paths and other secrets', async t => {
  const mesh = await startMesh(t, { secret, listen })
  const statusOf = async (path: string, headers: object): Promise<number> => {
    const asked = request({ host: '127.0.0.1', port: portOf(mesh), path, headers }).end()
    const [response] = await Promise.race([once(asked, 'response'), once(asked, 'upgrade')])
    response.socket.destroy()
    return response.statusCode
  }
  const handshake = {
    connection: 'upgrade',
    upgrade: 'websocket',
    'sec-websocket-version': '13',
    'sec-websocket-key': Buffer.alloc(16).toString('base64'),
  }
  t.equal(await statusOf('/glyn/a', handshake), 101)
  for (const origin of ['https://example.org', 'null', ''])
    t.equal(await statusOf('/glyn/a', { ...handshake, origin }), 403, `origin "${origin}"`)
  t.equal(await statusOf('/glyn/b', handshake), 404)
  t.equal(await statusOf('/glyn/a', {}), 426)

  const [address] = mesh.addresses()
  await t.rejects((await startMesh(t)).connect(address, soon()), /needs the cluster secret/)
  const stranger = await startMesh(t, { secret: createSwarmKey() })
  await t.rejects(stranger.connect(address, { signal: AbortSignal.timeout(500) }), {
    code: 'PEER_UNREACHABLE',
  })
  t.same(mesh.connectedPeers(), [])
})

t.test('a failed handshake says what to fix, and is logged once', async t => {
  const warnings: string[] = []
  const mesh = await startMesh(t, { secret, log: { ...silentLog, warn: (_, text) => warnings.push(text) } })
  const port = portOf(await startMesh(t, { secret, listen }))
  const dial = (url: string) => mesh.connect(toMultiaddr(url), soon())
  await t.rejects(dial(`ws://127.0.0.1:${port}/other`), /404\. Check the path/)
  await t.rejects(dial(`ws://127.0.0.1:${port}/other`), /404\. Check the path/)
  t.equal(warnings.length, 1)
  t.match(warnings[0], `ws://127.0.0.1:${port}/other`)
  await t.rejects(dial(`wss://127.0.0.1:${port}/glyn/a`), /does not use TLS/)
  const proxy = createServer((asked, response) =>
    request({ host: '127.0.0.1', port, path: asked.url }, ({ statusCode }) =>
      response.writeHead(statusCode).end(),
    ).end(),
  )
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => proxy.close())
  await t.rejects(
    dial(`ws://127.0.0.1:${proxy.address().port}/glyn/a`),
    /426\. The proxy must pass on the headers Upgrade/,
  )
  const tcpPort = portOf(await startMesh(t, { secret }))
  await t.rejects(dial(`ws://127.0.0.1:${tcpPort}`), /not the WebSocket listener of a node/)
})

t.test('a node with the next secret reaches one that has only that secret', async t => {
  const next = createSwarmKey()
  const meshes = [
    await startMesh(t, { secret, nextSecret: next, listen }),
    await startMesh(t, { secret: next, listen }),
  ]
  introduce(meshes)
  await untilConnected(meshes)
  t.same(meshes[0].connectedPeers(), [meshes[1].peerId])
})

t.test('a peer with @libp2p/websockets connects', async t => {
  const [{ createLibp2p }, { webSockets }, { noise }, { yamux }, { preSharedKey }, { ping }] =
    await Promise.all([
      import('libp2p'),
      import('@libp2p/websockets'),
      import('@libp2p/noise'),
      import('@libp2p/yamux'),
      import('@libp2p/pnet'),
      import('@libp2p/ping'),
    ])
  const mesh = await startMesh(t, { secret, listen: [toMultiaddr('ws://127.0.0.1:0')] })
  const stock = await createLibp2p({
    transports: [webSockets()],
    connectionEncrypters: [noise()],
    streamMuxers: [yamux()],
    connectionProtector: preSharedKey({ psk: secret }),
    services: { ping: ping() },
  })
  t.teardown(() => stock.stop())
  t.type(await stock.services.ping.ping(mesh.libp2p.getMultiaddrs(), soon()), 'number')
})

t.test('a node does not adopt the address at which a peer has dialled it', async t => {
  const mesh = await startMesh(t, { secret, listen })
  const before = mesh.addresses()
  const { multiaddr } = await import('@multiformats/multiaddr')
  mesh.libp2p.components.addressManager.addObservedAddr(multiaddr(toMultiaddr('wss://95.216.10.20/glyn')))
  t.same(mesh.addresses(), before)
})

t.test('a node listens on wss:// with its own certificate, which clients verify', async t => {
  const settings = { topic: 'bank', partitions: 1, dataDirectory: join(await createFolder(t), 'data') }
  await t.rejects(createNode({ ...settings, listen: ['ws://127.0.0.1:0'] }), {
    code: 'INSECURE_LISTEN',
    message: /even on loopback/,
  })
  const secure = { ...settings, secret, listen: ['wss://127.0.0.1:0/glyn'] }
  await t.rejects(createNode(secure), { code: 'INVALID_CONFIGURATION', message: /needs a certificate/ })
  const listenTls = { cert: certificate('server.crt'), key: certificate('server.key') }
  const first = await createNode({ ...secure, listenTls })
  const port = portOf(first)
  await first.close()
  const node = await createNode({ ...secure, listenTls })
  t.teardown(() => node.close())
  t.same(
    node.addresses(),
    [`/ip4/127.0.0.1/tcp/${port}/tls/ws/http-path/glyn/p2p/${node.peerId}`],
    'it keeps its port',
  )

  const url = `wss://localhost:${port}/glyn`
  const mesh = await startMesh(t, { secret })
  await t.rejects(mesh.connect(toMultiaddr(url), soon()), /certificate.*NODE_EXTRA_CA_CERTS/)
  tls.setDefaultCACertificates([readFileSync(certificate('ca.crt'), 'utf8')])
  const named = (name: string) => `/ip4/127.0.0.1/tcp/${port}/tls/sni/${name}/ws/http-path/glyn`
  await t.rejects(mesh.connect(named('other.example'), soon()), /needs a valid certificate for this name/)
  t.equal(await mesh.connect(named('localhost'), soon()), node.peerId)
  t.same(await mesh.resolve(toMultiaddr(url)), [toMultiaddr(url)], 'the name is kept for the certificate')
  const client = await connect(url, { secret, timeoutMs: 60_000 })
  t.teardown(() => client.close())
  t.equal((await client.status()).node.peerId, node.peerId)
})

t.test('the dial error of a member names an expired certificate, until it is renewed', async t => {
  tls.setDefaultCACertificates([readFileSync(certificate('ca.crt'), 'utf8')])
  let use: (name: string) => void
  const member = await startMesh(t, {
    secret,
    listen: [toMultiaddr('wss://127.0.0.1:0')],
    provideCertificate(server) {
      use = name =>
        server.setSecureContext({
          cert: readFileSync(certificate(`${name}.crt`)),
          key: readFileSync(certificate(`${name}.key`)),
        })
      use('expired')
      return () => {}
    },
  })
  const mesh = await startMesh(t, { secret })
  mesh.setMembers([{ peerId: member.peerId, addresses: member.addresses() }])
  await until('a dial has failed', () => mesh.dialErrorOf(member.peerId) !== undefined, 60_000)
  t.match(mesh.dialErrorOf(member.peerId), { message: /^certificate has expired\. Renew/, hasAdvice: true })
  use('server')
  await untilConnected([mesh, member])
  t.equal(mesh.dialErrorOf(member.peerId), undefined)
})
