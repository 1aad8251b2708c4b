// Commands over HTTP go to the node that leads, as long as that works.
import t, { type Test } from 'tap'
import type { NodeApi, NodeStatus } from '../../src/api/node-api.ts'
import { createHttpClient } from '../../src/client/http-client.ts'
import { createLeadingNodes } from '../../src/client/leading-nodes.ts'
import { GlynError } from '../../src/core/errors.ts'
import { silentLog } from '../../src/core/log.ts'
import { partitionOf } from '../../src/core/partitions/partition-of.ts'
import { createControlServer } from '../../src/server/control-server.ts'
import { createManualClock } from '../mesh/manual-clock.ts'
import { changeStatus, observeCommands, startMemoryNode } from '../support/memory-node.ts'

const add = { type: 'Add', data: { by: 1 } }
const partitions = 4

/** Partition 1 is led by the first node, all others by the second one. */
function setUp(groupedTypes: readonly string[] = []) {
  const clock = createManualClock()
  const asked: string[] = []
  let failure: GlynError | undefined
  const leaderOf = (partition: number): string => (partition === 1 ? 'one' : 'two')
  const nodeOf = (peerId: string) => ({
    async execute(type: string, id: string) {
      asked.push(peerId)
      if (failure !== undefined && peerId !== 'any') throw failure
      const partition = partitionOf(
        { type, id },
        partitions,
        type === 'book' ? 'library' : groupedTypes.includes(type),
      )
      return { type: 'accepted', position: { partition, index: 1 } } as never
    },
    async status() {
      if (failure?.code === 'FORBIDDEN') throw failure
      const all = [1, 2, 3, 4].map(id => ({ id, leader: leaderOf(id) }))
      return { node: { peerId }, cluster: { partitions }, partitions: all } as unknown as NodeStatus
    },
    close: async () => {},
  })
  const leading = createLeadingNodes({ nodes: [nodeOf('one'), nodeOf('two')], usual: nodeOf('any'), clock })
  const send = async (type: string, id: string, options = {}): Promise<string | undefined> => {
    await leading.execute(type, id, add, options).catch((error: unknown) => {
      if (error !== failure) throw error
    })
    return asked.pop()
  }
  return { clock, send, leaderOf, fail: (error: GlynError | undefined) => (failure = error) }
}

t.test('to the leader, once the nodes have said what they lead', async t => {
  const { send, leaderOf } = setUp()
  t.equal(await send('counter', 'a'), 'any', 'nobody knows yet')
  for (const id of ['a', 'b', 'c', 'd', 'e', 'f'])
    t.equal(await send('counter', id), leaderOf(partitionOf({ type: 'counter', id }, partitions)), id)
  t.equal(await send('counter', 'a', { retry: true }), 'any', 'a retry goes the usual way')
})

t.test('all aggregates of a named group go to one leader', async t => {
  const { send, leaderOf } = setUp()
  const ids = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h']
  for (const id of ids) await send('book', id)
  const leader = leaderOf(partitionOf({ type: 'book', id: '' }, partitions, 'library'))
  for (const id of ids) t.equal(await send('book', `${id}-2`), leader)
})

t.test('aggregates of a group lie together, which the first answer says', async t => {
  const { send, leaderOf } = setUp(['seat'])
  // By chance, one of them lies where it would without a group.
  for (const id of ['room/0', 'hall/0', 'yard/0', 'loft/0']) await send('seat', id)
  for (const id of ['room/1', 'hall/1', 'yard/1', 'loft/1'])
    t.equal(await send('seat', id), leaderOf(partitionOf({ type: 'seat', id }, partitions, true)), id)
})

t.test('a node that fails is left alone until it has said again what it leads', async t => {
  const { clock, send, fail } = setUp()
  await send('counter', 'a')
  fail(new GlynError('UNAVAILABLE', 'the connection was lost'))
  t.not(await send('counter', 'a'), 'any')
  t.equal(await send('counter', 'a'), 'any')
  fail(undefined)
  await clock.advance(9000)
  t.equal(await send('counter', 'a'), 'any')
  await clock.advance(1000)
  await send('counter', 'a')
  t.not(await send('counter', 'a'), 'any')
  fail(new GlynError('INVALID_ARGUMENT', 'a mistake of the caller'))
  await send('counter', 'a')
  t.not(await send('counter', 'a'), 'any', 'which is no fault of the node')
})

t.test('a node that wants another token or certificate by now is no reason to fail', async t => {
  for (const code of ['UNAUTHORIZED', 'INVALID_CONFIGURATION'] as const) {
    const { send, fail } = setUp()
    await send('counter', 'a')
    fail(new GlynError(code, 'the node was started again with others'))
    t.equal(await send('counter', 'a'), 'any', code)
  }
})

t.test('whoever may not ask for the status, or asks an old node, sends as before', async t => {
  const { send, fail } = setUp()
  fail(new GlynError('FORBIDDEN', 'not with this token'))
  await send('counter', 'a')
  t.equal(await send('counter', 'a'), 'any')
})

/** Serves one node at another address. */
async function serve(t: Test, shared: NodeApi) {
  const node = observeCommands(shared)
  const tcp = { host: '127.0.0.1', port: 0 }
  const server = await createControlServer({ node, tcp, log: silentLog })
  t.teardown(() => server.close())
  return { node, server, url: server.url ?? '' }
}

t.test(
  'a command that a leader takes with it into its end is sent to another node, and counts once',
  async t => {
    const node = await startMemoryNode(t)
    const other = await serve(t, node)
    const leader = await serve(t, node)
    const client = createHttpClient({ url: [other.url, leader.url] })
    t.teardown(() => client.close())
    // If both reported that they lead, the later response would change the route during the test.
    changeStatus(other.node, () => ({ partitions: [] }))
    const isFound = async (): Promise<boolean> => {
      await client.execute('counter', 'warm', add)
      return leader.node.executed.length > 0
    }
    for (let attempt = 0; attempt < 200 && !(await isFound()); attempt += 1);
    const [from, to] = leader.node.executed.length > 0 ? [leader, other] : [other, leader]
    from.node.before(async ({ type }, { commandId }) => {
      if (commandId !== 'last') return
      t.equal(type, 'Add')
      await from.server.close()
    })
    const outcome = await client.execute('counter', 'a', add, { commandId: 'last' })
    t.match(outcome, { type: 'accepted', sequence: 1 })
    t.match(to.node.executed.at(-1), { options: { commandId: 'last', retry: true } })
    t.equal((await node.loadEvents('counter', 'a')).length, 1)
  },
)
