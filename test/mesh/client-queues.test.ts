// Mesh clients that do not read count towards the node's unsent bytes, on virtual time.
import t from 'tap'
import { createMeshWatch } from '../../src/client/mesh-watch.ts'
import { encodeJson } from '../../src/core/json/json.ts'
import { createRpc } from '../../src/mesh/create-rpc.ts'
import { add, record, totalOf, totals } from '../features/live-queries/totals.ts'
import { counter } from '../support/counter.ts'
import { onVirtualTime, type World } from '../support/virtual-cluster.ts'

const padding = 'x'.repeat(900 * 1024)
const answers = {
  padded: (db, parameters) => [totalOf(db, parameters), padding],
  large: () => padding.repeat(20),
}
const options = { aggregates: [counter], queries: [totals(answers)], partitions: 1 }
const tuning = { unsentLimits: { bytesMax: 1.5 * padding.length } }

async function connectClient(world: World, peerId: string) {
  const mesh = world.network.createMesh({ peerId, scope: 'default' })
  await mesh.start()
  const reach = async (): Promise<void> => {
    if (!mesh.isConnected('a')) await mesh.connect('/memory/a', { signal: new AbortController().signal })
  }
  await reach()
  return { mesh, reach, rpc: createRpc({ mesh, clock: world.clock }) }
}

const query = (rpc, question: string): Promise<Uint8Array> => {
  const body = { method: 'query', args: ['totals', question, { id: 'c-1' }], options: { timeoutMs: 10_000 } }
  return rpc.request('a', 'client.call', encodeJson(body), { timeoutMs: 100_000 })
}

const delayAnswers = (world: World, delayMs: number): void =>
  world.network.setFate(({ from, channel }) => (from === 'a' && channel === 'rpc' ? delayMs : 0))

t.test('only above the bound, the longest-stalled client is disconnected with a retryable error', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', options, tuning)
    const [first, second] = [await connectClient(world, 'first'), await connectClient(world, 'second')]
    delayAnswers(world, 20_000)
    const failed = t.rejects(query(first.rpc, 'padded'), { retryable: true })
    await world.advance(5000)
    t.ok(node.unsentBytes().bytesOf('mesh') > padding.length)
    t.ok(first.mesh.isConnected('a'))
    t.ok((await query(second.rpc, 'padded')).length > padding.length)
    await failed
    await world.advance(100)
    t.same([node.unsentBytes().closedOf('mesh'), node.unsentBytes().bytesOf('mesh')], [1, 0])
    t.match(world.logs.join('\n'), /closed the longest-stalled stream.*"kind":"mesh"/)
  }),
)

t.test('a member is never counted or disconnected', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', options, tuning)
    await world.start('b', { ...options, role: 'query' })
    delayAnswers(world, 3000)
    const { rpc } = world.partsOf('b')
    await Promise.all([query(rpc, 'padded'), query(rpc, 'padded')])
    t.equal(node.unsentBytes().closedOf('mesh'), 0)
  }),
)

t.test('a large answer keeps its turn until its last part is queued', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', options)
    const { rpc } = await connectClient(world, 'client')
    delayAnswers(world, 2000)
    const answer = query(rpc, 'large')
    await world.advance(1000)
    const heldBytes = node.unsentBytes().bytesOf('large-answer')
    t.equal((await answer).length, heldBytes)
    t.equal(node.unsentBytes().bytesOf('large-answer'), 0)
  }),
)

t.test('watches that stop polling share their answer, are ended above the bound, and resume', t =>
  onVirtualTime(t, async world => {
    // An answer is counted a second time while its frame is on the way.
    const node = await world.start('a', options, { unsentLimits: { bytesMax: 2.5 * padding.length } })
    const { rpc, reach } = await connectClient(world, 'client')
    const polling = Promise.withResolvers<void>()
    const request: typeof rpc.request = async (...call) => {
      if (call[1] === 'client.watch-next') await polling.promise
      return await rpc.request(...call)
    }
    const closed = new AbortController()
    const watch = createMeshWatch({
      rpc: { request },
      clock: world.clock,
      members: () => ['a'],
      reach,
      closed: closed.signal,
    })
    const start = async (id: string) => {
      const seen = record(watch('totals', 'padded', { id }))
      await world.advance(2000)
      return seen
    }
    const stalled = [await start('c-1'), await start('c-1')]
    const unsent = node.unsentBytes()
    t.same([Math.round(unsent.bytesOf('watch') / padding.length), unsent.closedOf('watch')], [1, 0])
    await start('c-2')
    t.equal(unsent.closedOf('watch'), 2)
    await add(node, 'c-1', 7)
    polling.resolve()
    await world.until(() => stalled.every(({ answers }) => answers.at(-1)[0] === 7), 'the watches resume')
    closed.abort()
  }),
)
