// A rotation of the cluster secret on real sockets. Only one side dials, as behind NAT.
import t from 'tap'
import { silentLog } from '../../src/core/log.ts'
import { createSwarmKey } from '../../src/mesh/libp2p/swarm-key.ts'
import { startMesh } from './libp2p-cluster.ts'
import { until } from './real-clock.ts'

const [old, next] = [createSwarmKey(), createSwarmKey()]
const passes = [
  { secret: old },
  { secret: old, nextSecret: next },
  { secret: next, nextSecret: old },
  { secret: next },
]
const asMember = mesh => ({ peerId: mesh.peerId, addresses: mesh.addresses() })

t.test('a node dials the nodes that are one pass ahead or behind', async t => {
  for (const [index, own] of passes.entries()) {
    const neighbours = passes.filter((_, other) => Math.abs(other - index) <= 1)
    const [hidden, ...members] = await Promise.all([own, ...neighbours].map(one => startMesh(t, one)))
    hidden.setMembers(members.map(asMember))
    await until(
      `pass ${index} connects`,
      () => members.every(({ peerId }) => hidden.isConnected(peerId)),
      60_000,
    )
    t.same(hidden.secretRefusedBy(), [])
  }
})

t.test('a node that skips a pass names the member that refuses its secret, and no other', async t => {
  const warnings: unknown[] = []
  const log = { ...silentLog, warn: ({ peerId }, text: string) => void warnings.push({ peerId, text }) }
  const hidden = await startMesh(t, { secret: next, log })
  const [behind, stranger, down] = await Promise.all([1, 3, 3].map(pass => startMesh(t, passes[pass])))
  const atStranger = { peerId: down.peerId, addresses: [stranger.addresses()[0].replace(/\/p2p\/.*/, '')] }
  await down.stop()
  hidden.setMembers([asMember(behind), atStranger])
  await until('the refusal is noticed', () => hidden.secretRefusedBy().includes(behind.peerId), 60_000)
  t.same(hidden.secretRefusedBy(), [behind.peerId])
  t.match(warnings, [{ peerId: behind.peerId, text: /cluster secret.*three passes/ }])
  await behind.stop()
  await until('a member that is down is not blamed', () => hidden.secretRefusedBy().length === 0, 60_000)
})

t.test('a node keeps the secret that has worked, however short the connection was', async t => {
  const [dialler, member] = await Promise.all([passes[1], passes[0]].map(one => startMesh(t, one)))
  for (let attempt = 0; attempt < 3; attempt += 1) {
    dialler.setGate(() => true)
    t.equal(
      await dialler.connect(member.addresses()[0], { signal: AbortSignal.timeout(60_000) }),
      member.peerId,
    )
    dialler.setGate(() => false)
    await until('the connection has closed', () => !member.isConnected(dialler.peerId), 60_000)
  }
})
