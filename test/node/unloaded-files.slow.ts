// A node that cannot load a file of its application is not ready, and leaves the leaderships to nodes that can.
import t from 'tap'
import type { GlynNode } from '../../src/api/glyn-node.ts'
import type { ReplacePorts } from '../../src/testing/cluster/virtual-world.ts'
import { add, settle, startMember } from '../support/steering.ts'
import { onVirtualTime, type World } from '../support/virtual-cluster.ts'

const folders = ['aggregates', 'processes', 'handlers'] as const

/** Returns a function that starts a node whose file in this folder does not load. */
function brokenIn(world: World, folder: (typeof folders)[number]) {
  return async (name: string, role: 'full' | 'query' = 'full'): Promise<GlynNode> => {
    const loaded = Promise.withResolvers<void>()
    const ports: ReplacePorts = ({ openDirectory }) => ({
      openDirectory(request) {
        loaded.resolve()
        return openDirectory(request)
      },
      startThread() {
        throw new Error('Set PROVIDER_KEY.')
      },
    })
    const options = { partitions: 6, role, configDirectory: `${root}/${folder}` }
    let starting: Promise<GlynNode> | undefined
    await world.outside(() => {
      starting = startMember(world, name, options, {}, ports)
      return Promise.race([loaded.promise, starting])
    })
    return await (starting as Promise<GlynNode>)
  }
}

const root = t.testdir(
  Object.fromEntries(
    folders.map(folder => [folder, { [folder]: { 'broken.js': "throw new Error('Set PROVIDER_KEY.')" } }]),
  ),
)
const startGood = (world: World, name: string) => startMember(world, name, { partitions: 6 })
/** The world only kills its nodes at the end, which would leave their file watchers open. */
async function stopAll(world: World): Promise<void> {
  for (const { peerId } of world.nodes()) await world.stop(peerId)
}
const leadersOf = async (node: GlynNode) =>
  new Set((await node.status()).partitions.map(({ leader }) => leader))

for (const folder of folders)
  t.test(`a restarted node with a broken file in ${folder} is not ready, and takes no leadership back`, t =>
    onVirtualTime(t, async world => {
      for (const name of ['a', 'b', 'c']) await startGood(world, name)
      await settle(world)
      await world.stop('c')
      const c = await brokenIn(world, folder)('c')
      await world.advance(15_000)
      t.match(c.readiness(), {
        isReady: false,
        reason:
          /^1 of its files has not loaded; .* correct the file or its environment, and restart the node/,
      })
      t.same(await leadersOf(c), new Set(['a', 'b']))
      await world.stop('c')
      const fixed = await startGood(world, 'c')
      await settle(world)
      t.ok(fixed.readiness().isReady)
    }),
  )

t.test('a broken node can win elections, and hands over when a complete node has caught up', t =>
  onVirtualTime(t, async world => {
    const startBroken = brokenIn(world, 'processes')
    await startGood(world, 'a')
    await startGood(world, 'b')
    const c = await startBroken('c')
    await world.untilVoters(c, 3)
    await world.advance(10_000)
    t.notOk(c.readiness().isReady, 'it is not ready on an empty disk either')
    // Only c has the newest entries, so only c can be elected.
    await world.stop('b')
    for (let number = 0; number < 30; number += 1) await c.execute('counter', `c-${number}`, add(1))
    world.kill('a')
    await world.advance(8000)
    const b = await startGood(world, 'b')
    await world.until(async () => (await leadersOf(b)).has('c'), 'c leads', { everyMs: 50 })
    await world.advance(10_000)
    t.same(await leadersOf(b), new Set(['b']))
    await stopAll(world)
  }),
)

t.test('if all nodes have the same broken file, most become ready, and they share the leaderships', t =>
  onVirtualTime(t, async world => {
    const startBroken = brokenIn(world, 'processes')
    const a = await startBroken('a')
    t.ok(a.readiness().isReady, 'a single node never waits')
    const nodes = [a, await startBroken('b'), await startBroken('c')]
    await settle(world)
    await world.advance(8000)
    t.ok(nodes.filter(node => node.readiness().isReady).length >= 2)
    t.same(await leadersOf(a), new Set(['a', 'b', 'c']))
    t.match(await a.execute('counter', 'c-1', add(1)), { type: 'accepted' })
    await stopAll(world)
  }),
)

t.test('a query node needs its aggregates, but no handlers or process managers', t =>
  onVirtualTime(t, async world => {
    await startGood(world, 'a')
    const nodes: GlynNode[] = []
    for (const folder of folders) nodes.push(await brokenIn(world, folder)(folder, 'query'))
    await world.advance(5000)
    t.same(
      nodes.map(node => node.readiness().isReady),
      [false, true, true],
    )
    await stopAll(world)
  }),
)
