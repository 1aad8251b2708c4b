// Clusters whose nodes cannot all dial each other. The meshes dial and relay with the code of production.
import t from 'tap'
import { defineQuery } from '../../src/readers/query/define-query.ts'
import { counter } from '../support/counter.ts'
import { withRelays } from '../support/memory-relays.ts'
import {
  add,
  announcing,
  idIn,
  leaderOf,
  type Member,
  membersOf,
  required,
  settle,
  startCluster,
  startMember,
} from '../support/steering.ts'
import { onVirtualTime, type World } from '../support/virtual-cluster.ts'

const partitions = 6
const all = Array.from({ length: partitions + 1 }, (_, partition) => partition)
const through = (name: string) => ({ partitions, bootstrap: [`/memory/${name}`] })
const leadersOf = (world: World) => all.map(partition => leaderOf(world, partition)?.peerId)
const termsOf = (world: World) =>
  all.map(partition => leaderOf(world, partition)?.parts.engine.status(partition)?.term)
const relayedOf = async (node: Member) =>
  (await node.status()).members.flatMap(({ peerId, relayedLinks }) =>
    relayedLinks.flatMap(link =>
      peerId < link.peerId ? [`${peerId} and ${link.peerId} through ${link.relay}`] : [],
    ),
  )

/** Runs the test on Raft, with these nodes at these sites. */
const behindNat = (name: string, sites: Record<string, string>, body: (t, world: World) => Promise<void>) =>
  t.test(name, t =>
    onVirtualTime(
      t,
      async world => {
        world.network.setDialling(withRelays)
        for (const [peerId, site] of Object.entries(sites)) world.network.hide(peerId, { site })
        await body(t, world)
      },
      { engine: 'raft' },
    ),
  )

async function addEverywhere(t, node: Member): Promise<void> {
  for (const partition of all.slice(1))
    t.match(await node.execute(counter, idIn(partition, partitions), add(1)), { type: 'accepted' })
}

const formThree = (world: World, more = {}) =>
  Promise.all(['a', 'b', 'c'].map(name => startMember(world, name, { ...through('a'), expect: 3, ...more })))

behindNat(
  'two members behind different NATs form a cluster, and the public one leads',
  { b: 'office', c: 'home' },
  async (t, world) => {
    const [a, b, c] = await formThree(world)
    await world.advance(45_000)
    t.same(new Set(leadersOf(world)), new Set(['a']))
    for (const node of [a, b, c]) {
      await addEverywhere(t, node)
      t.same(await relayedOf(node), ['b and c through a'])
    }
    const { problems, notes, members } = await a.status()
    t.match(
      problems.join('\n'),
      /node b \(b\) and node c \(c\) cannot reach each other directly, so this node relays/,
    )
    t.match(notes.join('\n'), /the loss of this node would cost a quorum/)
    t.same(
      members.flatMap(({ noContactWith }) => noContactWith),
      [],
    )

    const terms = termsOf(world)
    world.network.hide('b', { site: 'office', isForwarded: true })
    await world.until(() => c.parts.memberContacts.relayedLinks().length === 0, 'c dials b')
    await world.advance(2000)
    t.same(termsOf(world), terms, 'the change starts no election')
    t.same(await relayedOf(a), [])
    t.notMatch((await a.status()).notes.join('\n'), /would cost a quorum/)
  },
)

behindNat(
  'a member that nobody can dial gives up its leaderships, and gets them back',
  { c: 'office' },
  async (t, world) => {
    const [a] = await formThree(world)
    await settle(world)
    t.ok(leadersOf(world).includes('c'))
    await world.advance(50_000)
    t.same(new Set(leadersOf(world)), new Set(['a', 'b']))
    const terms = termsOf(world)
    await world.advance(70_000)
    t.same(termsOf(world), terms, 'the leaderships stay')
    t.same(await relayedOf(a), [])
    world.network.hide('c', null)
    await settle(world)
    t.ok(leadersOf(world).includes('c'))
  },
)

behindNat(
  'a majority that is connected only through a leaf accepts commands',
  { b: 'office', c: 'home' },
  async (t, world) => {
    const [a, b, c] = await formThree(world)
    await startMember(world, 'leaf', { ...through('a'), role: 'query' })
    await world.advance(20_000)
    t.same(await relayedOf(b), ['b and c through a'])
    t.notMatch((await a.status()).notes.join('\n'), /would cost a quorum/, 'the leaf could relay')
    world.kill('a')
    await addEverywhere(t, c)
    t.same(await relayedOf(b), ['b and c through leaf'])
    await startMember(world, 'a', { partitions })
    await world.advance(30_000)
    t.same(await relayedOf(b), ['b and c through a'], 'a full member takes over again')
  },
)

const office = { 'node-1': 'office', 'node-2': 'office', 'node-3': 'office', home: 'home', lab: 'lab' }

behindNat(
  'leaves join through one forwarded port, move no leadership and are no problem',
  office,
  async (t, world) => {
    const members = await startCluster(world, 3, { partitions })
    const port = required(members.find(node => node !== leaderOf(world, 0))).peerId
    world.network.hide(port, { site: 'office', isForwarded: true })
    const [leaders, terms] = [leadersOf(world), termsOf(world)]
    const startedMs = world.clock.now()
    const home = await startMember(world, 'home', { ...through(port), role: 'query' })
    t.ok(world.clock.now() - startedMs < 3000, `it is ready after ${world.clock.now() - startedMs} ms`)
    await startMember(world, 'lab', { ...through(port), role: 'query' })
    await addEverywhere(t, home)
    await world.advance(60_000)
    t.same([leadersOf(world), termsOf(world)], [leaders, terms])
    for (const node of membersOf(world)) t.same((await node.status()).problems, [], node.peerId)
    t.equal((await relayedOf(members[0])).length, 5, 'each leaf to two members, and to the other leaf')
    t.match((await members[0].status()).notes.join('\n'), /node home \(home\) and .* relays between them/)
    world.kill('home')
    await world.advance(3000)
    t.match((await members[0].status()).problems, [/^node home \(home\) cannot be reached/])
  },
)

behindNat(
  'a leaf that nobody can dial gets a copy only if no other node can',
  { home: 'home' },
  async (t, world) => {
    const queries = [1, 2, 3].map(copies => defineQuery({ name: `copies-${copies}`, copies, handle() {} }))
    const a = await startMember(world, 'a', { partitions: 1, queries })
    for (const name of ['home', 'public']) await startMember(world, name, { role: 'query', queries })
    await world.advance(30_000)
    const holders = queries.map(({ name }) => a.parts.state().queryPlacements.get(name)?.holders)
    t.match(holders[0], [/^(a|public)$/])
    t.same(holders.slice(1), [
      ['a', 'public'],
      ['a', 'home', 'public'],
    ])
  },
)

behindNat('waiting nodes say which link is missing', { b: 'office', c: 'home' }, async (t, world) => {
  const said: string[] = []
  const options = { ...through('a'), expect: 3, onProgress: (text: string) => said.push(text) }
  const starting = ['a', 'b'].map(name => startMember(world, name, options))
  await world.advance(1000)
  world.network.setDialling(undefined)
  starting.push(startMember(world, 'c', options))
  await world.advance(20_000)
  t.match(said.join('\n'), /3 of 3 are here: a, b, c; b has no link to c/)
  t.match(said.join('\n'), /2 of 3 are here: b, a; this node has no link to c/)
  world.network.hide('c', null)
  await Promise.all(starting)
})

behindNat(
  'on a flat network nothing is relayed, also across restarts and a lost link to a dead node',
  {},
  async (t, world) => {
    await startCluster(world, 3, { partitions })
    let relayed = 0
    world.network.setFate(({ isRelayed }) => {
      if (isRelayed) relayed += 1
      return 2
    })
    for (const [round, downMs] of [0, 130, 700, 1500, 9000].entries()) {
      const name = `node-${1 + (round % 3)}`
      world.kill(name)
      await world.advance(downMs)
      await addEverywhere(t, await startMember(world, name, { partitions }))
    }
    t.equal(relayed, 0)
  },
)

behindNat('a broken link is relayed, and the member between its ends leads', {}, async (t, world) => {
  const [first, second] = await startCluster(world, 3, { partitions })
  world.network.cut('node-1', 'node-2')
  await addEverywhere(t, first)
  await world.advance(15_000)
  t.same(await relayedOf(second), ['node-1 and node-2 through node-3'])
  t.same(new Set(leadersOf(world)), new Set(['node-3']))
  t.notMatch((await first.status()).problems.join('\n'), /--announce/, 'no address is to blame')
  world.network.heal('node-1', 'node-2')
  await settle(world)
  t.same((await first.status()).problems, [])
})

behindNat(
  'a member that announces a dead address is a note, and keeps its leaderships',
  {},
  async (t, world) => {
    const a = await startMember(world, 'a', { partitions }, {}, announcing(['/memory/private']))
    const b = await startMember(world, 'b', through('a'))
    await startMember(world, 'c', through('a'))
    await world.advance(45_000)
    const { problems, notes } = await b.status()
    t.same(problems, [])
    t.match(
      notes.join('\n'),
      /node a \(a\) can be dialled at \/memory\/a, but at no address that it announces/,
    )
    t.ok(leadersOf(world).includes(a.peerId))
  },
)

t.test('a node dials --bootstrap again in the run in which it has joined', t =>
  onVirtualTime(
    t,
    async world => {
      // Without relays, a memory mesh remembers no address, as if the name had moved.
      await startMember(world, 'a', { partitions }, {}, announcing(['/memory/old-address']))
      const leaf = await startMember(world, 'leaf', { ...through('a'), role: 'query' }, {}, announcing([]))
      world.network.cut('a', 'leaf')
      await world.advance(1000)
      world.network.heal('a', 'leaf')
      await addEverywhere(t, leaf)
    },
    { engine: 'raft' },
  ),
)
