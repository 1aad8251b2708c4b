// Listeners with a stock libp2p library, which send no hello and repair no stream.
import { gossipsub } from '@chainsafe/libp2p-gossipsub'
import { identify } from '@libp2p/identify'
import { noise } from '@libp2p/noise'
import { tcp } from '@libp2p/tcp'
import { yamux } from '@libp2p/yamux'
import { multiaddr } from '@multiformats/multiaddr'
import { createLibp2p } from 'libp2p'
import t from 'tap'
import { createEphemeralIdentity } from '../../src/mesh/libp2p/identity.ts'
import { meshNames } from '../../src/mesh/mesh.ts'
import { scope, startMesh } from './libp2p-cluster.ts'
import { until } from './real-clock.ts'

/** Starts a node and a listener. Further listeners have the same peer id. */
async function start(t) {
  const mesh = await startMesh(t)
  mesh.subscribe('money', { validate: () => 'accept', handle: () => {} })
  const { privateKey } = await createEphemeralIdentity()
  const { streamsInbound, streamsOutbound } = mesh.libp2p.services.pubsub
  async function listen() {
    const peer = await createLibp2p({
      privateKey,
      transports: [tcp()],
      connectionEncrypters: [noise()],
      streamMuxers: [yamux()],
      services: { identify: identify(), pubsub: gossipsub() },
    })
    t.teardown(() => peer.stop())
    const id = String(peer.peerId)
    const before = streamsInbound.get(id)
    peer.services.pubsub.subscribe(meshNames.topic(scope, 'money'))
    await peer.dial(multiaddr(mesh.addresses()[0]))
    await until('the listener has opened its stream', () => streamsInbound.get(id) !== before)
    return peer
  }
  const first = await listen()
  const outbound = () => streamsOutbound.get(String(first.peerId))?.rawStream
  await until('it has subscribed', () => outbound() !== undefined && mesh.subscribers('money').length === 1)
  const oldStream = outbound()
  async function expectMessage(listener) {
    await until('the node has opened a new stream', () => ![undefined, oldStream].includes(outbound()))
    await until('it is subscribed', () => mesh.subscribers('money').length === 1)
    const received = []
    listener.services.pubsub.addEventListener('message', ({ detail }) => received.push(detail.data))
    await mesh.publish('money', Buffer.from('later'))
    await until('a message arrives', () => received.length > 0)
    t.equal(Buffer.concat(received).toString(), 'later')
  }
  return { mesh, first, listen, expectMessage, oldStream, oldConnection: mesh.libp2p.getConnections()[0] }
}

t.test('a listener that restarts before its dead connection is noticed gets messages again', async t => {
  const { listen, expectMessage, oldConnection } = await start(t)
  const restarted = await listen()
  oldConnection.abort(new Error('the connection is dead'))
  await expectMessage(restarted)
})

t.test('a listener that starts before its predecessor stops takes over', async t => {
  const { first, listen, expectMessage } = await start(t)
  const successor = await listen()
  await first.stop()
  await expectMessage(successor)
})

t.test('the stream to a listener is reopened after a reset', async t => {
  const { first, expectMessage, oldStream } = await start(t)
  oldStream.abort(new Error('the test resets the stream'))
  await expectMessage(first)
})

t.test('a listener whose stream cannot be reopened gets only one attempt', async t => {
  const { mesh, oldStream } = await start(t)
  const { pubsub } = mesh.libp2p.services
  // As with a frozen listener, an attempt opens no stream.
  const attempts = t.capture(pubsub, 'onPeerConnected')
  // Each check of the watchdog walks the inbound streams.
  const checks = t.capture(pubsub.streamsInbound, Symbol.iterator, Map.prototype.entries)
  oldStream.abort(new Error('the test resets the stream'))
  await until('the watchdog has checked three times', () => checks.calls.length >= 3)
  t.equal(attempts.calls.length, 1)
})
