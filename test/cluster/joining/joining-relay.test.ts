// For whom a joining node relays. The meshes dial and relay with the code of production.
import t from 'tap'
import { createJoiningRelayCheck } from '../../../src/cluster/joining/joining-relay.ts'
import { GlynError } from '../../../src/core/errors.ts'
import { encodeJson } from '../../../src/core/json/json.ts'
import { silentLog } from '../../../src/core/log.ts'
import { createMemoryNetwork } from '../../../src/mesh/memory/memory-mesh.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'
import { withRelays } from '../../support/memory-relays.ts'

const cluster = (clusterId: string, states: Record<string, string>) => ({
  settings: { clusterId },
  nodes: Object.entries(states).map(([peerId, state]) => ({ peerId, state })),
})
const both = cluster('one', { b: 'active', c: 'active' })

/** Lets `b` look for `c`. Both are behind NAT, and the peers in `linked` have dialled the joining node. */
async function meet({ b = both, c = both, linked = ['b', 'c'], settings, whileAsked } = {}) {
  const clock = createManualClock()
  const diallers = new Set<string>()
  const network = createMemoryNetwork({
    clock,
    fate({ kind, from }) {
      if (kind === 'dial') diallers.add(from)
      return 1
    },
  })
  network.setDialling(withRelays)
  const meshes = Object.fromEntries(
    ['joining', 'b', 'c'].map(peerId => [peerId, network.createMesh({ peerId })]),
  )
  for (const mesh of Object.values(meshes)) await mesh.start()
  // The joining node could dial both, so that a dial would show.
  network.cut('b', 'c')
  async function request(peerId: string) {
    whileAsked?.(network)
    const description = { b, c }[peerId]
    if (description === null) throw new GlynError('UNAVAILABLE', 'this node is joining a cluster itself')
    return encodeJson(description)
  }
  meshes.joining.setRelayCheck(
    createJoiningRelayCheck({ rpc: { request }, log: silentLog, settings: () => settings }),
  )
  const { signal } = new AbortController()
  const dials = linked.map(peerId => meshes[peerId].connect('/memory/joining', { signal }))
  await clock.advance(100)
  await Promise.all(dials)
  meshes.b.setMembers([{ peerId: 'c', addresses: ['/memory/c'] }])
  await clock.advance(15_000)
  const result = { relay: meshes.b.relayOf('c'), hasDialled: diallers.has('joining') }
  for (const mesh of Object.values(meshes)) await mesh.stop()
  return result
}

t.test('it relays between peers that report the same cluster and list each other', async t => {
  t.strictSame(await meet(), { relay: 'joining', hasDialled: false })
  const draining = cluster('one', { b: 'draining', c: 'active' })
  t.strictSame(await meet({ b: draining, c: draining }), { relay: 'joining', hasDialled: false })
})

t.test('it relays for nobody else, and dials nobody', async t => {
  const cases = {
    'the clusters differ': { c: { ...both, settings: { clusterId: 'two' } } },
    'the target does not list the caller': { c: cluster('one', { c: 'active' }) },
    'the caller does not list the target': { b: cluster('one', { b: 'active' }) },
    'the caller was removed': { c: cluster('one', { b: 'removed', c: 'active' }) },
    'the target was removed': { b: cluster('one', { b: 'active', c: 'removed' }) },
    'the caller has no cluster': { b: null },
    'the target has no cluster': { c: null },
    'the target is not connected': { linked: ['b'] },
    'the target disconnects during the check': { whileAsked: network => network.cut('joining', 'c') },
    'the caller disconnects during the check': { whileAsked: network => network.cut('joining', 'b') },
    'the node has joined a cluster': { settings: { clusterId: 'two' } },
  }
  for (const [name, setting] of Object.entries(cases))
    t.strictSame(await meet(setting), { relay: undefined, hasDialled: false }, name)
})
