// Real meshes on loopback. The node's clock is manual, so that minutes pass at once.
import t from 'tap'
import type { Libp2pMesh } from '../../src/mesh/libp2p/libp2p-mesh.ts'
import { startMesh } from './libp2p-cluster.ts'
import { createManualClock } from './manual-clock.ts'
import { realClock, until } from './real-clock.ts'

const minuteMs = 60_000

t.test('the peer store forgets a non-member some minutes after its last connection', async t => {
  const manual = createManualClock()
  const after = (delayMs, action) => (delayMs >= minuteMs ? manual : realClock).after(delayMs, action)
  const node = await startMesh(t, { clock: { ...realClock, after } })
  const names = new Map<string, string>()
  const stored = async () => (await node.libp2p.peerStore.all()).map(({ id }) => names.get(String(id))).sort()
  async function arrive(name: string, init = {}): Promise<Libp2pMesh> {
    const peer = await startMesh(t, init)
    names.set(peer.peerId, name)
    await peer.connect(node.addresses()[0], { signal: AbortSignal.timeout(minuteMs) })
    await until(`${name} is connected`, () => node.isConnected(peer.peerId))
    return peer
  }
  async function leave(peer: Libp2pMesh): Promise<void> {
    await peer.stop()
    await until('the peer has left', () => node.libp2p.getConnections(peer.libp2p.peerId).length === 0)
  }

  await arrive('connected client', { mode: 'client' })
  const member = await arrive('member')
  node.setMembers([{ peerId: member.peerId, addresses: [] }])
  await leave(member)
  await leave(await arrive('former client', { mode: 'client' }))
  await manual.advance(2 * minuteMs)
  t.strictSame(await stored(), ['connected client', 'former client', 'member'])
  await manual.advance(2 * minuteMs)
  t.strictSame(await stored(), ['connected client', 'member'])

  node.setMembers([])
  await manual.advance(4 * minuteMs)
  t.strictSame(await stored(), ['connected client'], 'a removed member is forgotten too')
})
