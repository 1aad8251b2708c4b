import t from 'tap'
import { decodeRpcFrame } from '../../../src/mesh/rpc-frame.ts'
import { healAll, isolate, leaderOf, nextLeader } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import {
  closedOf,
  createScene,
  partitions,
  stampsOf,
  timeToClose,
  wallClockOffBy,
  write,
} from './closing-scene.ts'

t.setTimeout(180_000)

const leadersIn = world => new Set(partitions.map(partition => leaderOf(world, partition)))
const yearMs = 365 * 86_400_000
const ledBy = (world, node) => partitions.filter(partition => leaderOf(world, partition) === node)

for (const engine of ['raft', 'database'] as const) {
  const test = (claim, body) =>
    t.test(`${engine}: ${claim}`, t =>
      onVirtualTime(t, world => body(t, world, createScene(world)), { engine }),
    )

  test('a single node is current right after a request, and continues its stamps with an earlier wall clock', async (t, world, scene) => {
    const [a] = await scene.startAll('a')
    await scene.underLoad([a], () => world.advance(300))
    const before = await write(a, 1)
    t.equal(await timeToClose(world, a), 0)
    world.kill('a')
    const again = await scene.start('a', {}, undefined, wallClockOffBy(-yearMs))
    scene.clients.push([before, await write(again, 2)])
    t.equal(await timeToClose(world, again), 0)
    await scene.verify(t)
  })

  test('wrong wall clocks delay nothing, also on a node without replicas', async (t, world, scene) => {
    const nodes = [
      await scene.start('a', {}, undefined, wallClockOffBy(400 * yearMs)),
      await scene.start('b', {}, undefined, wallClockOffBy(-yearMs)),
      await scene.start('q', { role: 'query' }),
      ...(await scene.startAll('c')),
    ]
    await scene.underLoad(nodes, () => world.advance(1000))
    for (const node of nodes) {
      await write(node, 1)
      t.ok((await timeToClose(world, node)) < 30)
    }
    await scene.verify(t)
  })

  test('a rolling restart and new members keep the order', async (t, world, scene) => {
    await scene.startAll('a', 'b', 'c')
    await scene.underLoad([await scene.start('q', { role: 'query' })], async () => {
      for (const name of ['a', 'b', 'c']) {
        await world.stop(name)
        await scene.start(name)
        await world.advance(1000)
      }
      await scene.startAll('d', 'e')
    })
    await scene.verify(t)
  })

  test('a member that is down delays nothing once its partitions have new leaders', async (t, world, scene) => {
    const [a, , c] = await scene.startAll('a', 'b', 'c')
    const led = ledBy(world, c)
    isolate(world, c)
    world.processOf('c').pause()
    for (const partition of led) await nextLeader(world, partition, c)
    await world.advance(600)
    for (const partition of partitions) {
      await write(a, partition)
      t.ok((await timeToClose(world, a)) < 30)
    }
    t.same(closedOf(a).leftOut(), [])
  })

  test('answers list only what changed, and an idle cluster neither asks nor reserves', async (t, world, scene) => {
    const calls = []
    const answers = []
    const spy = ports => ({
      async startMesh(request) {
        const mesh = await ports.startMesh(request)
        const send = (to, channel, bytes) => {
          const { method, body } = channel === 'rpc' ? decodeRpcFrame(bytes) : { body: [] }
          if (method?.startsWith('order.')) calls.push(method)
          if (Buffer.from(body).includes('isOutdated')) answers.push(JSON.parse(String(Buffer.from(body))))
          return mesh.send(to, channel, bytes)
        }
        return { ...mesh, send }
      },
    })
    const a = await scene.start('a', {}, undefined, spy)
    await scene.startAll('b', 'c')
    const [partition] = ledBy(world, a)
    await write(a, partition)
    await world.advance(1000)
    answers.length = 0
    const { index } = await write(a, partition)
    await world.advance(15_000)
    const changed = { ends: [[partition, index]], terms: [], voters: [] }
    t.match(answers, [changed, changed])
    calls.length = 0
    const { commits } = a.store.statistics()
    closedOf(a).request()
    await world.advance(10_000)
    t.same(calls, [])
    t.equal(a.store.statistics().commits, commits)
  })

  test('a closed stamp survives a crash of all nodes', async (t, world, scene) => {
    const nodes = await scene.startAll('a', 'b', 'c')
    // A node without replicas closes a stamp far above every stored one.
    const q = await scene.start('q', { role: 'query' })
    await world.advance(15_000)
    const stamp = q.parts.pubsub.closing.stamper.next()
    q.parts.pubsub.closing.appended(1, 1000)
    await world.advance(100)
    for (const name of ['q', 'a', 'b', 'c']) world.kill(name)
    const [a] = await Promise.all(
      nodes.map(({ peerId }) => scene.start(peerId, {}, undefined, wallClockOffBy(-yearMs))),
    )
    const { index } = await write(a, 1)
    t.ok(stampsOf(world, 1)[index - 1] > stamp)
  })
}

const onRaft = (claim, body) =>
  t.test(claim, t => onVirtualTime(t, world => body(t, world), { engine: 'raft' }))

onRaft('a crash, a quick return and a failover keep the order', async (t, world) => {
  const scene = createScene(world)
  const [a] = await scene.startAll('a', 'b', 'c')
  await scene.underLoad([a], async () => {
    await world.advance(300)
    world.kill('b')
    await scene.startAll('b')
    world.kill('c')
    await world.advance(3000)
  })
  await scene.verify(t)
})

onRaft(
  'an unavailable partition is awaited for four seconds, once, and returns without a request',
  async (t, world) => {
    await createScene(world, { replicas: 1 }).startAll('a', 'b', 'c')
    const [a, c] = leadersIn(world)
    const [own] = ledBy(world, a)
    isolate(world, c)
    await write(a, own)
    const waitedMs = await timeToClose(world, a)
    t.ok(waitedMs > 3900 && waitedMs <= 4000, `${waitedMs} ms`)
    t.same(closedOf(a).leftOut(), ledBy(world, c))
    for (let count = 0; count < 5; count += 1) {
      await write(a, own)
      t.ok((await timeToClose(world, a)) < 30)
      await world.advance(700)
    }
    const { partition, index } = await write(c, ledBy(world, c)[0])
    healAll(world)
    await world.until(() => closedOf(a).leftOut().length === 0, 'the return', { everyMs: 1, withinMs: 2000 })
    t.equal(closedOf(a).heads().get(partition), index, 'the heads are complete by then')
  },
)

onRaft('a broken link to a leader is bypassed in time', async (t, world) => {
  const scene = createScene(world, { replicas: 1 })
  await scene.startAll('a', 'b', 'c')
  const [a, c] = leadersIn(world)
  await world.advance(10_000)
  world.network.mute(a.peerId, c.peerId)
  await write(a, ledBy(world, a)[0])
  await timeToClose(world, a)
  t.same(closedOf(a).leftOut(), [])
})
