// The NAT layouts of docs/operate/networks.md survive a lost disk of each of their nodes.
import t from 'tap'
import type { GlynNode } from '../../src/api/glyn-node.ts'
import type { Nat } from '../../src/mesh/memory/memory-mesh.ts'
import { counter } from '../support/counter.ts'
import { add, idIn, required } from '../support/steering.ts'
import { onVirtualTime, type World } from '../support/virtual-cluster.ts'

const partitions = 2

interface Layout {
  readonly nats: Readonly<Record<string, Nat>>
  /** The names in the `--bootstrap` of the full members. */
  readonly bootstrap: readonly string[]
  /** The names in the `--bootstrap` of the leaf, if there is one. */
  readonly leaf?: readonly string[]
}

const [office, home] = [{ site: 'office' }, { site: 'home' }]
const twoHidden: Layout = { nats: { b: office, c: home }, bootstrap: ['a'] }
const layouts: Record<string, Layout> = {
  'one of three behind NAT': { nats: { c: office }, bootstrap: ['a', 'b'] },
  'two of three behind different NATs': twoHidden,
  'a leaf behind NAT': { nats: { leaf: home }, bootstrap: ['a', 'b', 'c'], leaf: ['a'] },
  'one forwarded port': {
    nats: { a: { ...office, isForwarded: true }, b: office, c: office, leaf: home },
    bootstrap: ['a', 'b', 'c'],
    leaf: ['a'],
  },
}
const namesOf = ({ leaf }: Layout) => ['a', 'b', 'c', ...(leaf === undefined ? [] : ['leaf'])]

/** Forms the cluster. A machine keeps its command line, its address and its NAT when it loses its disk. */
async function form(world: World, layout: Layout) {
  const peerIds = new Map(namesOf(layout).map(name => [name, name]))
  const resolve = async (address: string) => [address.replace(/[^/]+$/, name => peerIds.get(name) ?? name)]
  function start(name: string): Promise<GlynNode> {
    world.network.hide(required(peerIds.get(name)), layout.nats[name] ?? null)
    const bootstrap = required(name === 'leaf' ? layout.leaf : layout.bootstrap).map(one => `/memory/${one}`)
    const options = { partitions, bootstrap, ...(name === 'leaf' ? { role: 'query' } : { expect: 3 }) }
    return world.start(name, { aggregates: [counter], ...options }, {}, ports => ({
      startMesh: async request => ({ ...(await ports.startMesh(request)), resolve }),
    }))
  }
  world.network.setRelays(true)
  await Promise.all(namesOf(layout).map(start))
  await world.untilVoters(world.nodes()[0], 3)
  await world.advance(5000)
  let total = 0
  return {
    start,
    /** Starts a node, and fails unless it becomes ready. */
    async startInTime(name: string) {
      const before = world.nodes().length
      const starting = start(name)
      await world.until(() => world.nodes().length > before, `${name} has started`, { withinMs: 60_000 })
      return await starting
    },
    loseDisk(name: string) {
      world.wipe(name)
      peerIds.set(name, `${name}.1`)
    },
    /** Sends a command through every node to every partition, and checks that no earlier one was lost. */
    async checkCommands(t) {
      for (const node of world.nodes()) {
        total += 1
        for (let partition = 1; partition <= partitions; partition += 1) {
          const id = idIn(partition, partitions)
          const result = await node.execute(counter, id, add(1), { timeoutMs: 30_000 })
          t.match(result, { type: 'accepted', events: [{ sequence: total }] }, `through ${node.peerId}`)
        }
      }
    },
  }
}

async function untilReplaced(world: World, name: string): Promise<void> {
  const isReplaced = async (node: GlynNode) => {
    const { members, partitions } = await node.status()
    return (
      members.every(({ peerId, state }) => peerId !== name || state === 'removed') &&
      partitions.every(({ voters }) => voters.length === 3 && !voters.includes(name))
    )
  }
  for (const node of world.nodes())
    await world.until(() => isReplaced(node), `${node.peerId} sees ${name} replaced`, { everyMs: 1000 })
}

const onRaft = (name: string, body: (t, world: World) => Promise<void>) =>
  t.test(name, t => onVirtualTime(t, world => body(t, world), { engine: 'raft' }))

for (const [title, layout] of Object.entries(layouts))
  for (const name of namesOf(layout))
    onRaft(`${title}: ${name} loses its disk`, async (t, world) => {
      const cluster = await form(world, layout)
      await cluster.checkCommands(t)
      cluster.loseDisk(name)
      await world.advance(10_000)
      await cluster.startInTime(name)
      await cluster.checkCommands(t)
      await untilReplaced(world, name)
      await cluster.checkCommands(t)
    })

onRaft('voters that restarted without a quorum meet through the new relay', async (t, world) => {
  const cluster = await form(world, twoHidden)
  await cluster.checkCommands(t)
  cluster.loseDisk('a')
  for (const name of ['b', 'c']) world.kill(name)
  const starting = Promise.all(['a', 'b', 'c'].map(cluster.start))
  await world.until(() => world.nodes().length === 3, 'all have started')
  await starting
  await cluster.checkCommands(t)
})

onRaft('a joining node gives a single voter no quorum, and forms no cluster', async (t, world) => {
  const cluster = await form(world, twoHidden)
  const b = required(world.nodes().find(({ peerId }) => peerId === 'b'))
  const { clusterId } = world.partsOf('b').state().settings
  await cluster.checkCommands(t)
  world.kill('c')
  cluster.loseDisk('a')
  const joining = cluster.start('a')
  await world.advance(90_000)
  t.same(world.nodes(), [b], 'the new node still waits')
  t.same([...world.partsOf('b').state().nodes.keys()].sort(), ['a', 'b', 'c'])
  await t.rejects(b.execute(counter, 'other', add(1)), { code: 'UNAVAILABLE' })
  await cluster.start('c')
  await joining
  t.equal(world.partsOf('a').state().settings.clusterId, clusterId)
  await cluster.checkCommands(t)
})

// Release 0.8.0 never asks a peer that is not a member, but accepts a connection through any peer.
for (const older of ['b', 'c'])
  onRaft(`it is enough that one voter asks the joining node, and ${older} does not`, async (t, world) => {
    const cluster = await form(world, twoHidden)
    cluster.loseDisk('a')
    world.network.setFate(({ from, to, kind, channel }) => {
      const isRelayRequest = kind === 'frame' && channel === undefined
      return isRelayRequest && from === older && to === 'a.1' ? 'lost' : 2
    })
    await cluster.startInTime('a')
    await cluster.checkCommands(t)
  })
