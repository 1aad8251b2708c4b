// Relayed connections over real libp2p. A peer that announces no working address stands for one behind NAT.
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import t, { type Test } from 'tap'
import { silentLog } from '../../src/core/log.ts'
import type { Libp2pMesh } from '../../src/mesh/libp2p/libp2p-mesh.ts'
import { createLinks } from '../../src/mesh/libp2p/links.ts'
import { startMesh } from './libp2p-cluster.ts'
import { realClock, until } from './real-clock.ts'

t.setTimeout(300_000)

const closed = '/ip4/127.0.0.1/tcp/1'
const channels = ['raft', 'bulk', 'rpc'] as const
const mebibyte = 1024 * 1024
const redial = { backoffMsMin: 20, backoffMsMaxAtFirst: 100, politenessMs: 0 }
const memberAt = ({ peerId }: Libp2pMesh, addresses: readonly string[]) => ({ peerId, addresses })
const hidden = { redial, announce: [closed] }
const publicly = (mesh: Libp2pMesh) =>
  memberAt(mesh, mesh.libp2p.components.transportManager.getAddrs().map(String))
const eventually = (what: string, isTrue: () => boolean) => until(what, isTrue, 60_000)
const hopStreamsOf = (mesh: Libp2pMesh) =>
  mesh.libp2p
    .getConnections()
    .flatMap(({ streams }) => streams.filter(({ protocol }) => protocol.includes('/relay-')))

/** `a` and `b` can dial only the relay. `b` dials it at `relayAt`. */
async function startThree(t: Test, relayAt = async (relay: Libp2pMesh) => relay.addresses()) {
  const [relay, a, b] = [await startMesh(t), await startMesh(t, hidden), await startMesh(t, hidden)]
  relay.setMembers([memberAt(a, [closed]), memberAt(b, [closed])])
  b.setMembers([memberAt(relay, await relayAt(relay))])
  a.setMembers([publicly(relay), memberAt(b, [closed])])
  await eventually('a and b are connected', () => a.isConnected(b.peerId) && b.isConnected(a.peerId))
  return { relay, a, b }
}

/** Counts the numbered frames of each channel, and records any that is out of order. */
function countFrames(mesh: Libp2pMesh) {
  const counts = { raft: 0, bulk: 0, rpc: 0 }
  const faults: string[] = []
  for (const channel of channels)
    mesh.handle(channel, (_, frame) => {
      const number = Buffer.from(frame).readUInt32BE()
      if (number !== counts[channel]) faults.push(`${channel}: ${number} instead of ${counts[channel]}`)
      counts[channel] = number + 1
    })
  return { counts, faults }
}

t.test('a direct connection replaces a relayed one, and no frame is lost or reordered', async t => {
  const { relay, a, b } = await startThree(t)
  t.same([a.relayOf(b.peerId), b.relayOf(a.peerId)], [relay.peerId, relay.peerId])
  t.equal(a.libp2p.getConnections(b.libp2p.peerId)[0]?.encryption, '/noise')
  await eventually('gossip is relayed', () => a.isGossipHealthy(b.peerId) && b.isGossipHealthy(a.peerId))
  b.setMembers([publicly(relay), memberAt(a, [closed])])
  const changes: boolean[] = []
  for (const mesh of [a, b]) mesh.onPeerChange((_, isConnected) => changes.push(isConnected))
  const received = [countFrames(a), countFrames(b)]
  let sent = 0
  const send = (): void => {
    for (const channel of channels) {
      const frame = Buffer.alloc(channel === 'bulk' ? 100_000 : 100)
      frame.writeUInt32BE(sent)
      if (!a.send(b.peerId, channel, frame) || !b.send(a.peerId, channel, frame))
        t.fail('a frame was refused')
    }
    sent += 1
  }
  // Frames are in flight on every channel at every moment of the change.
  const sendUntil = async (isDone: () => boolean): Promise<void> => {
    while (!isDone()) {
      if (received.every(({ counts }) => sent - counts.bulk < 20)) send()
      await new Promise(setImmediate)
    }
  }
  await sendUntil(() => sent > 30)
  a.setMembers([publicly(relay), publicly(b)])
  await sendUntil(() => hopStreamsOf(relay).length === 0)
  const last = sent + 30
  await sendUntil(() => sent === last)
  await eventually('all frames arrive', () =>
    received.every(({ counts }) => channels.every(one => counts[one] === sent)),
  )
  t.same(
    received.flatMap(({ faults }) => faults),
    [],
  )
  t.same([a.relayOf(b.peerId), b.relayOf(a.peerId)], [undefined, undefined])
  await eventually('gossip has moved too', () => a.isGossipHealthy(b.peerId) && b.isGossipHealthy(a.peerId))
  t.same(changes, [], 'the link never went down')
})

t.test('connections that open and close report no change of relay while the link stays direct', async t => {
  const [a, b] = [await startMesh(t), await startMesh(t)]
  const changed: string[] = []
  // The links of a second scope use the same connections, and report to the test.
  const ends = [a, b].map(({ libp2p }) =>
    createLinks({
      libp2p,
      scope: 'observed',
      clock: realClock,
      log: silentLog,
      isAllowed: () => true,
      isLeaf: () => false,
      deliver() {},
      onPeerChange() {},
      onRelayChange: peerId => changed.push(peerId),
      onDropped() {},
    }),
  )
  for (const links of ends) {
    await links.start()
    t.teardown(() => links.stop())
  }
  a.setMembers([publicly(b)])
  await eventually('the link is up', () => ends.every(links => links.upPeers().length === 1))
  const second = await a.libp2p.dial(b.libp2p.getMultiaddrs(), { force: true })
  await second.close()
  t.same(changed, [])
})

t.test('when one half closes, the relay closes the other', async t => {
  const { relay, a, b } = await startThree(t)
  const [relayed] = a.libp2p.getConnections(b.libp2p.peerId)
  const closing = once(relayed, 'close')
  // The cut reaches neither end before the relay has closed the other half, which it does in the same turn.
  const halves = hopStreamsOf(relay)
  relay.hangUp(b.peerId, 'the test cuts this half')
  t.same(
    halves.map(({ status }) => status === 'open'),
    [false, false],
  )
  await closing
})

t.test('a relay holds little for a peer that stops reading, and loses nothing', async t => {
  const { relay, a, b } = await startThree(t)
  const halfOf = (mesh: Libp2pMesh) => hopStreamsOf(mesh)[0]
  // Garbage would close the connection, so the test reads it in place of b's end.
  const [near, far] = [halfOf(a), halfOf(b)]
  let read = 0
  const dispatch = far.dispatchEvent.bind(far)
  far.dispatchEvent = event => {
    if (event.type !== 'message') return dispatch(event)
    read += event.data.byteLength
    return true
  }
  // Both ends would close their silent connection after some seconds.
  for (const half of [near, far]) half.abort = () => {}
  far.pause()
  near.send(new Uint8Array(32 * mebibyte))
  const held = (): number =>
    hopStreamsOf(relay).reduce((sum, one) => sum + one.readBufferLength + one.writeBufferLength, 0)
  await eventually('the relay stops reading', () =>
    hopStreamsOf(relay).some(({ readStatus }) => readStatus === 'paused'),
  )
  for (let ping = 0; ping < 20; ping += 1) await a.libp2p.services.ping.ping(relay.libp2p.peerId)
  t.ok(held() < 2 * mebibyte, `the relay holds ${held()} bytes`)
  t.ok(near.writeBufferLength > 28 * mebibyte, 'the sender keeps the rest')
  far.resume()
  let heldMax = 0
  await eventually('everything arrives', () => {
    heldMax = Math.max(heldMax, held())
    return read >= 32 * mebibyte
  })
  t.ok(heldMax <= 9 * mebibyte, `the relay held at most ${heldMax} bytes`)
})

t.test('on a narrow link, the relay’s own traffic and the relayed traffic both advance', async t => {
  const { relay, a, b } = await startThree(t, async relay => {
    const port = Number(/tcp\/(\d+)/.exec(relay.addresses()[0])?.[1])
    const proxy = createServer(near => {
      const far = connect(port, '127.0.0.1')
      near.pipe(far)
      const timer = setInterval(() => {
        const chunk = far.read(Math.min(far.readableLength, 32 * 1024))
        if (chunk !== null) near.write(chunk)
      }, 5)
      for (const socket of [near, far]) socket.on('error', () => socket.destroy())
      t.teardown(() => {
        clearInterval(timer)
        near.destroy()
        far.destroy()
      })
    })
    await once(proxy.listen(0, '127.0.0.1'), 'listening')
    t.teardown(() => void proxy.close())
    return [`/ip4/127.0.0.1/tcp/${proxy.address().port}`]
  })
  const frames = new Map([a, relay].map(({ peerId }) => [peerId, 0]))
  b.handle('bulk', from => frames.set(from, frames.get(from) + 1))
  for (let frame = 0; frame < 100; frame += 1)
    for (const sender of [relay, a]) sender.send(b.peerId, 'bulk', new Uint8Array(100_000))
  await eventually('one has sent most', () => Math.max(...frames.values()) >= 80)
  t.ok(Math.min(...frames.values()) >= 10, `frames by sender: ${[...frames.values()]}`)
})

t.test('a caller reaches a member through a relay, but no other peer, and learns why', async t => {
  const { relay, a } = await startThree(t)
  const client = await startMesh(t, { mode: 'client' })
  const stranger = await startMesh(t, hidden)
  const signal = new AbortController().signal
  for (const mesh of [client, stranger]) await mesh.connect(relay.addresses()[0], { signal })
  await eventually('the relay has both', () =>
    [client, stranger].every(({ peerId }) => relay.isConnected(peerId)),
  )
  const reach = (mesh: Libp2pMesh) => client.reach(memberAt(mesh, [closed]), { via: [relay.peerId], signal })
  await reach(a)
  t.equal(client.relayOf(a.peerId), relay.peerId)
  await t.rejects(reach(stranger), /does not relay to it: it does not know that peer as a member/)
})
