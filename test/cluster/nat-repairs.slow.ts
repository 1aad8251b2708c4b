// The NAT layouts of docs/operate/networks.md survive a lost disk of each node, and a rotation of the secret.
import t from 'tap'
import type { GlynNode } from '../../src/api/glyn-node.ts'
import type { Nat } from '../../src/mesh/memory/memory-mesh.ts'
import { counter } from '../support/counter.ts'
import { withRelays } from '../support/memory-relays.ts'
import { secretPasses } from '../support/secret-passes.ts'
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
  'three members that can all be dialled': { nats: {}, bootstrap: ['a', 'b', 'c'] },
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
  for (const name of namesOf(layout))
    for (const id of [name, `${name}.1`]) world.network.setSecrets(id, ['old'])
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
  world.network.setDialling(withRelays)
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
    async stopForSecrets(name: string, secrets: readonly string[]) {
      await world.stop(name)
      world.network.setSecrets(name, secrets)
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
  const returning = cluster.start('c')
  await world.until(() => world.nodes().length === 3, 'all have started')
  await Promise.all([joining, returning])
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

for (const [title, layout] of Object.entries(layouts))
  for (const [index, first] of namesOf(layout).entries())
    onRaft(`${title}: the secret rotates, and ${first} restarts first`, async (t, world) => {
      const cluster = await form(world, layout)
      const order = [...namesOf(layout).slice(index), ...namesOf(layout).slice(0, index)]
      t.same(secretPasses.at(-1), ['new'])
      for (const secrets of secretPasses)
        for (const name of order) {
          await cluster.stopForSecrets(name, secrets)
          await cluster.startInTime(name)
          await cluster.checkCommands(t)
        }
    })

onRaft('a leaf that skips a pass is locked out, and names the cause', async (t, world) => {
  const cluster = await form(world, layouts['a leaf behind NAT'])
  const cause = /does not seem to accept this node's cluster secret/
  await cluster.stopForSecrets('leaf', ['new'])
  const leaf = await cluster.start('leaf')
  await world.advance(35_000)
  const notes = async () => (await leaf.status()).notes.filter(note => cause.test(note))
  t.match(await notes(), [/^node a \(a\) is running.*--next-secret-file/, /^node b /, /^node c /])
  const logged = world.logs.filter(line => cause.test(line))
  t.match(logged, [/ leaf warn .*no contact with any of the 3 other members.*three passes/])

  world.kill('c')
  await world.advance(15_000)
  t.match(await notes(), [/^node a /, /^node b /], 'a member that is down is not blamed')
  await cluster.stopForSecrets('leaf', ['new', 'old'])
  await cluster.startInTime('leaf')
  await cluster.checkCommands(t)
})

onRaft(
  'if a rotation forgets a member, the others do not advise a return to the old secret',
  async (t, world) => {
    const cluster = await form(world, layouts['one of three behind NAT'])
    for (const secrets of [['new', 'old'], ['new']])
      for (const name of ['c', 'a']) {
        await cluster.stopForSecrets(name, secrets)
        await cluster.startInTime(name)
      }
    await world.advance(35_000)
    const { notes } = await required(world.nodes().find(({ peerId }) => peerId === 'a')).status()
    t.match(notes.join('\n'), /^node b .*cluster secret.*restart the node that has missed a pass/m)
    await cluster.stopForSecrets('b', ['new'])
    await cluster.startInTime('b')
    await cluster.checkCommands(t)
  },
)
