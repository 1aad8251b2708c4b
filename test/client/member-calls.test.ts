// What any member answers: each operation reaches the node, from every kind of client.
import t, { type Test } from 'tap'
import type { MemberApi } from '../../src/api/node-api.ts'
import { callNode, type MemberMethod } from '../../src/api/operations/operation.ts'
import { memberCalls } from '../../src/api/operations/operations.ts'
import { createClientCalls, serveClients } from '../../src/client/client-calls.ts'
import { createPeerCalls, type PeerCalls } from '../../src/client/peer-calls.ts'
import { GlynError } from '../../src/core/errors.ts'
import { type Log, silentLog } from '../../src/core/log.ts'
import { createRpc } from '../../src/mesh/create-rpc.ts'
import { createMemoryNetwork } from '../../src/mesh/memory/memory-mesh.ts'
import type { Rpc } from '../../src/mesh/rpc.ts'
import { realClock } from '../mesh/real-clock.ts'
import { type MemoryNode, recordCalls, startMemoryNode } from '../support/memory-node.ts'

const thisRelease = (rpc: Rpc, node: MemoryNode): void => serveClients(rpc, realClock).attach(node)

type Release = typeof thisRelease

/** A client of members that run these releases, by name. */
async function connectTo(t: Test, releases: Readonly<Record<string, Release>>) {
  const network = createMemoryNetwork({ clock: realClock })
  const join = async (peerId: string) => {
    const mesh = network.createMesh({ peerId })
    await mesh.start()
    const rpc = createRpc({ mesh, clock: realClock })
    t.teardown(async () => {
      rpc.close()
      await mesh.stop()
    })
    return { mesh, rpc }
  }
  const nodes: Record<string, MemoryNode> = {}
  for (const [peerId, release] of Object.entries(releases)) {
    const node = await startMemoryNode(t, { peerId })
    release((await join(peerId)).rpc, node)
    nodes[peerId] = node
  }
  const { mesh, rpc } = await join('client')
  const asked: string[] = []
  let isClosed = false
  const calls: PeerCalls = createPeerCalls({
    calls: createClientCalls(rpc),
    members: () => Object.keys(releases),
    async reach(peerId) {
      asked.push(peerId)
      if (nodes[peerId]?.readiness().isReady === false)
        throw new GlynError('PEER_UNREACHABLE', `${peerId} is gone`)
      if (!mesh.isConnected(peerId))
        await mesh.connect(`/memory/${peerId}`, { signal: new AbortController().signal })
    },
    isClosed: () => isClosed,
  })
  const close = (): void => {
    isClosed = true
  }
  return { calls, nodes, asked, rpc, close }
}

/** Each method once, in an order in which the node accepts the calls. */
const questions = (lease = ''): Readonly<Record<MemberMethod, readonly unknown[]>> => ({
  query: ['sum', 'echo', { id: 'a' }],
  publish: [{ type: 'RateChanged', data: { rate: 2 } }],
  subscribers: [{ timeoutMs: 30_000 }],
  heads: [],
  status: [],
  placement: [],
  activity: [],
  explain: ['counter', 'a'],
  story: ['counter/a'],
  speed: [],
  flow: [],
  find: ['a'],
  loadAggregate: ['counter', 'a'],
  latestSnapshot: ['counter', 'a'],
  aggregateStats: ['counter', 'a'],
  'consumers.create': ['mail', { from: 'start', maxAttempts: 1 }],
  'consumers.list': [],
  'consumers.pull': ['mail', { max: 1 }],
  'consumers.extend': ['mail', lease],
  'consumers.ack': ['mail', lease],
  'consumers.nack': ['mail', lease, { error: 'no' }],
  'consumers.parked': ['mail'],
  'consumers.retryParked': ['mail', { all: true }],
  'consumers.dropParked': ['mail', { all: true }],
  'consumers.reset': ['mail', { from: 'start' }],
  'consumers.confirmRebuild': ['mail'],
  'consumers.remove': ['mail'],
  'projections.open': ['revenue', { filter: {}, progress: [] }],
  'projections.read': ['revenue', { filter: {}, progress: [] }, { max: 1 }],
  'projections.report': ['revenue', { filter: {}, progress: [] }],
})

async function ask(node: MemberApi, method: MemberMethod, lease = ''): Promise<unknown> {
  const given = questions(lease)[method]
  const count = memberCalls.get(method)?.count ?? 0
  const answer = await callNode(
    node,
    { method },
    { args: given.slice(0, count), options: given[count] ?? {} },
  )
  // Over the mesh nothing is null.
  return answer ?? null
}

/** Returns a list that receives the node's own result for each later call of the method. */
function recordResults(node: MemberApi, method: MemberMethod): unknown[] {
  const [group = '', name = group] = method.split('.')
  const owner: object = name === method ? node : Reflect.get(node, group)
  const call: (...parameters: unknown[]) => Promise<unknown> = Reflect.get(owner, name)
  const results: unknown[] = []
  Reflect.set(owner, name, async (...parameters: unknown[]) => {
    results.push(await call(...parameters))
    return results.at(-1)
  })
  return results
}

t.test('a client of the mesh has every operation that any member answers', async t => {
  const audited: unknown[] = []
  const log: Log = { ...silentLog, warn: ({ audit }) => void audited.push(audit) }
  const { calls, nodes } = await connectTo(t, {
    a: (rpc, node) => serveClients(rpc, realClock, log).attach(node),
  })
  const node = nodes['a'] as MemoryNode
  for (const id of ['a', 'b']) await node.execute('counter', id, { type: 'Add', data: { by: 1 } })
  const published = recordCalls(node, 'publish')
  const methods = Object.keys(questions()) as MemberMethod[]
  t.strictSame([...memberCalls.keys()].sort(), methods.toSorted())
  let lease = ''
  for (const method of methods) {
    // The acknowledgement has ended the first lease.
    if (method === 'consumers.nack') lease = (await node.consumers.pull('mail', { max: 1 })).lease ?? ''
    // A member passes on the JSON of a query without parsing it.
    const results = method === 'query' ? [await ask(node, method)] : recordResults(node, method)
    const answer = await ask(calls, method, lease)
    t.strictSame([answer], JSON.parse(JSON.stringify(results)), method)
    if (method === 'consumers.pull') lease = (answer as { lease: string }).lease
  }
  t.strictSame(audited.sort(), ['confirmRebuild', 'dropParkedEvents', 'removeConsumer', 'resetConsumer'])
  t.match(published, [[{ type: 'RateChanged', data: { rate: 2 } }, {}]])
  t.strictSame(await calls.query('sum', 'echo'), {}, 'omitted parameters do not arrive as null')
  t.equal(await calls.latestSnapshot('counter', 'none'), null)
  await t.rejects(calls.aggregateStats('counter', 'none'), { code: 'ENTITY_NOT_FOUND' })
  await t.rejects(calls.query('none', 'all', {}), { code: 'UNKNOWN_QUERY' })
})

t.test('a call with too many arguments is refused', async t => {
  const { calls, rpc } = await connectTo(t, { a: thisRelease })
  t.ok(await calls.heads(), 'it is connected')
  const send = async (method: string, body: unknown): Promise<unknown> => {
    const answer = await rpc.request('a', method, Buffer.from(JSON.stringify(body)), { timeoutMs: 60_000 })
    return JSON.parse(Buffer.from(answer).toString())
  }
  const nonsense = { method: 'placement', args: ['too', 'many'], options: {} }
  await t.rejects(send('client.call', nonsense), { message: /^placement: args are .*; allowed: a list of 0/ })
})

t.test('another member is asked when one is silent for long', async t => {
  const { calls, nodes, asked } = await connectTo(t, { a: thisRelease, b: thisRelease })
  t.match(await calls.status(), { node: { peerId: 'a' } })
  const a = nodes['a'] as MemoryNode
  const answers = Promise.withResolvers<void>()
  const { status } = a
  a.status = async () => {
    await answers.promise
    return await status.call(a)
  }
  t.match(await calls.status({ timeoutMs: 4000 }), { node: { peerId: 'b' } })
  t.match(await calls.status(), { node: { peerId: 'b' } }, 'and is asked first from then on')
  t.strictSame(asked, ['a', 'a', 'b', 'b'])
  await nodes['b']?.close()
  setTimeout(answers.resolve, 1500)
  t.match(await calls.query('sum', 'echo', { id: 'a' }), { id: 'a' })
  t.match(await calls.status({ timeoutMs: 4000 }), { node: { peerId: 'a' } }, 'a late answer counts, too')
})

t.test('another member answers when one is gone, but a message is sent once', async t => {
  const { calls, nodes, asked, close } = await connectTo(t, { a: thisRelease, b: thisRelease })
  t.match(await calls.status(), { node: { peerId: 'a' } })
  await nodes['a']?.close()
  t.match(await calls.status(), { node: { peerId: 'b' } })
  asked.length = 0
  t.match(await calls.status(), { node: { peerId: 'b' } }, 'the one that answered last is asked first')
  t.strictSame(asked, ['b'])
  const b = nodes['b'] as MemoryNode
  b.publish = async () => {
    throw new GlynError('TIMEOUT', 'it may have been sent')
  }
  await t.rejects(calls.publish({ type: 'RateChanged' }), { code: 'TIMEOUT' })
  close()
  await t.rejects(calls.status(), { code: 'SHUTTING_DOWN' })
})
