// A mesh client's watch fails over between members, on virtual time.
import t from 'tap'
import { createMeshWatch } from '../../../src/client/mesh-watch.ts'
import { GlynError } from '../../../src/core/errors.ts'
import { createRpc } from '../../../src/mesh/create-rpc.ts'
import { counter } from '../../support/counter.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'
import { add, reader, record, totalOf, totals } from './totals.ts'

async function joinMesh(world: World, peerId: string) {
  const mesh = world.network.createMesh({ peerId, scope: 'default' })
  await mesh.start()
  return { mesh, rpc: createRpc({ mesh, clock: world.clock }) }
}

async function connectTo(world: World, members: readonly string[], name = 'client') {
  const { mesh, rpc } = await joinMesh(world, name)
  const closed = new AbortController()
  const watch = createMeshWatch({
    rpc,
    clock: world.clock,
    members: () => members,
    async reach(peerId) {
      if (!mesh.isConnected(peerId)) await mesh.connect(`/memory/${peerId}`, { signal: closed.signal })
    },
    closed: closed.signal,
  })
  return { watch, close: () => closed.abort(new GlynError('SHUTTING_DOWN', 'this client is closed')) }
}

const options = { aggregates: [counter], queries: [totals()], partitions: 2 }

t.test('after its member dies, a watch continues on a lagging member without an older answer', t =>
  onVirtualTime(t, async world => {
    const a = await world.start('a', options)
    await world.start('b', { ...options, role: 'query' })
    const c = await world.start('c', { ...options, role: 'query' })
    await c.query('totals', 'of', { id: 'c-1' })
    await c.queries.pause('totals')
    const client = await connectTo(world, ['b', 'c'])
    const seen = record(client.watch('totals', 'of', { id: 'c-1' }))
    await world.advance(25_000)
    await add(a, 'c-1', 5)
    await world.until(() => seen.answers.includes(5), 'the change arrives after empty polls')
    world.kill('b')
    await world.advance(20_000)
    await c.queries.resume('totals')
    await world.advance(10_000)
    await add(a, 'c-1')
    await world.until(() => seen.answers.includes(6), 'the watch continues')
    t.same(seen.answers, [0, 5, 6])

    world.kill('c')
    await world.until(() => seen.isOver, 'the watch gives up')
    t.match(seen.error, { retryable: true })
  }),
)

t.test('a watch leaves a member that is cut off from its cluster', t =>
  onVirtualTime(t, async world => {
    const a = await world.start('a', options)
    const b = await world.start('b', { ...options, role: 'query' })
    await world.until(() => b.readiness().isReady, 'b is ready')
    const client = await connectTo(world, ['b', 'a'])
    const seen = record(client.watch('totals', 'of', { id: 'c-1' }))
    await world.advance(1000)
    world.network.cut('a', 'b')
    await add(a, 'c-1')
    await world.until(() => seen.answers.includes(1), 'the change arrives from the other member')
    client.close()
    await world.advance(1)
    t.match(seen.error, { code: 'SHUTTING_DOWN' })
  }),
)

t.test('a member stops running the watch of a client that has left or is gone', t =>
  onVirtualTime(t, async world => {
    const runs: string[] = []
    const counted = (db, parameters) => runs.push(parameters.id) && totalOf(db, parameters)
    const a = await world.start('a', { ...options, queries: [totals({ counted })] })
    const client = await connectTo(world, ['a'])
    for await (const _ of client.watch('totals', 'counted', { id: 'left' })) break
    await reader(client.watch('totals', 'counted', { id: 'gone' }))()
    world.network.mute('client', 'a')
    const runsAfterWrite = async () => {
      runs.length = 0
      await add(a, 'c-1')
      await world.advance(500)
      return [...new Set(runs)]
    }
    t.same(await runsAfterWrite(), ['gone'])
    await world.advance(45_000)
    t.same(await runsAfterWrite(), [])
    client.close()
  }),
)
