// Clients without the cluster secret flood each kind of listener of a real node, on loopback. Needs Linux, for 127.0.0.2
// and for the peak memory of a process. With a writable cgroup of version 1, the node also has a memory limit.
import { once } from 'node:events'
import { mkdirSync, readFileSync } from 'node:fs'
import net from 'node:net'
import { join } from 'node:path'
import tls from 'node:tls'
import t from 'tap'
import { handshakeLimits } from '../../src/mesh/libp2p/handshakes.ts'
import { createSwarmKey } from '../../src/mesh/libp2p/swarm-key.ts'
import { startMember, watchLeaderships } from '../e2e/flooded-member.ts'
import { eventually } from '../e2e/real-node.ts'
import { bearer, withToken } from '../support/http-token.ts'
import { createFolder } from '../support/memory-io.ts'
import { startMesh } from './libp2p-cluster.ts'

const { connectionsMax, bytesMax } = handshakeLimits
const certificate = (name: string): string => join(import.meta.dirname, '../server/certificates', name)
tls.setDefaultCACertificates([readFileSync(certificate('ca.crt'), 'utf8')])

t.setTimeout(600_000)
const memoryMax = 512 * 2 ** 20
const folder = await createFolder(t)
const secret = Buffer.from(createSwarmKey())
const configDirectory = join(folder, 'config')
mkdirSync(configDirectory)
const optionsOf = (name: string, bootstrap: string[] = []) => ({
  ...{ topic: 't', name, dataDirectory: join(folder, name), configDirectory },
  ...{ secret, partitions: 3, bootstrap, listen: ['127.0.0.1:0'] },
})
const keyPair = { cert: certificate('server.crt'), key: certificate('server.key') }
const node = await startMember(
  t,
  {
    ...optionsOf('a'),
    listen: ['127.0.0.1:0', 'ws://127.0.0.1:0', 'wss://127.0.0.1:0'],
    listenTls: keyPair,
    http: { port: 0, ...withToken, tls: keyPair },
  },
  memoryMax,
)
const addressOf = (ending: string): string =>
  node.addresses.find(address => new RegExp(`/tcp/\\d+${ending}/p2p/`).test(address))
const addresses = { tcp: addressOf(''), ws: addressOf('/ws'), wss: addressOf('/tls/ws') }
await Promise.all(['b', 'c'].map(name => startMember(t, optionsOf(name, [addresses.tcp]))))
const { leaderships, settled } = await watchLeaderships(t, node.control, 3)

async function metric(name: string): Promise<number> {
  const lines = (await (await fetch(`${node.http}/metrics`, { headers: bearer })).text()).split('\n')
  return Number(lines.find(line => line.startsWith(`glyn_mesh_${name} `)).split(' ')[1])
}

const upgrade = Buffer.from(
  `GET / HTTP/1.1\r\nHost: a\r\nConnection: upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: ${'A'.repeat(22)}==\r\n\r\n`,
)
const large = Buffer.alloc(10 * bytesMax)
/** The header of a masked frame with 4 MB, which is not the last of its message. */
const largeFrame = Buffer.from('02ff00000000003d090000000000', 'hex')
const pings = Buffer.alloc(large.length, '898000000000', 'hex')
const requests = Buffer.alloc(large.length, 'GET / HTTP/1.1\r\n\r\n')

/** No stranger reads. `bound` is the one that must close most of them. */
const strangers = [
  {
    name: 'stay idle',
    on: ['tcp', 'ws', 'wss'],
    bound: 'connections',
    sends: [],
  },
  {
    name: 'send slowly',
    on: ['tcp', 'ws'],
    bound: 'connections',
    // A WebSocket listener would close an invalid request before the bound applies.
    sends: ['GET /'],
    drips: 'E',
  },
  { name: 'stall after the upgrade', on: ['ws', 'wss'], bound: 'connections', sends: [upgrade] },
  { name: 'send a large block', on: ['tcp'], bound: 'bytes', sends: [large] },
  { name: 'send a large frame', on: ['ws', 'wss'], bound: 'bytes', sends: [upgrade, largeFrame, large] },
  { name: 'ping', on: ['ws'], bound: 'bytes', sends: [upgrade, pings] },
  { name: 'pipeline', on: ['ws'], bound: 'bytes', sends: [requests] },
]

for (const { name, on, bound, sends, drips } of strangers)
  for (const listener of on)
    t.test(`strangers ${name} on ${listener}`, async t => {
      // The others send ten times the bound on bytes.
      const count = (bound === 'connections' ? 10 : 2) * connectionsMax
      const dropped = () => metric(`handshakes_dropped_total{bound="${bound}"}`)
      const droppedBefore = await dropped()
      const member = await startMesh(t, { secret, mode: 'client' })
      const port = Number(/\/tcp\/(\d+)/.exec(addresses[listener])[1])
      const sockets = new Set<net.Socket>()
      const dripping = setInterval(() => {
        if (drips !== undefined) for (const socket of sockets) socket.write(drips)
      }, 500)
      t.teardown(() => clearInterval(dripping))
      async function arrive(): Promise<void> {
        const options = { host: '127.0.0.1', port, localAddress: '127.0.0.2' }
        const isSecure = listener === 'wss' && sends.length > 0
        const socket = isSecure ? tls.connect(options) : net.connect(options)
        await once(socket, isSecure ? 'secureConnect' : 'connect')
        sockets.add(socket)
        // The node resets most of them.
        socket.on('error', () => sockets.delete(socket))
        for (const part of sends) socket.write(part)
      }
      let connecting: Promise<string>
      for (let arrived = 0; arrived < count; arrived += 64) {
        await Promise.all(Array.from({ length: 64 }, arrive))
        if (arrived === connectionsMax)
          connecting = member.connect(addresses[listener], { signal: AbortSignal.timeout(60_000) })
        // Otherwise the kernel's backlog overflows, and its retries take seconds.
        await (await fetch(`${node.http}/healthz`)).text()
      }
      t.equal(await connecting, node.peerId, 'a peer with the secret connects meanwhile')
      await eventually(
        async () => (await dropped()) - droppedBefore >= count / 4,
        `the bound on ${bound} applies`,
      )
      t.ok((await metric('handshakes')) <= connectionsMax)
      t.ok(member.isConnected(node.peerId))
      t.same(await leaderships(), settled)
      for (const socket of sockets) socket.destroy()
      await eventually(async () => (await metric('handshakes')) === 0, 'the node holds nothing for them')
    })

t.test('the node has stayed within 512 MiB, and warned', async t => {
  t.ok(node.peakBytes() <= memoryMax, `the peak is ${Math.round(node.peakBytes() / 2 ** 20)} MiB`)
  t.match(node.warnings.join('\n'), /"address":"127\.0\.0\.2".*over 256 connections are in their handshake/)
})
