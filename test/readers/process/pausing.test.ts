// A paused process manager does nothing, and treats the pause as downtime when it is resumed.

import t from 'tap'
import { partitionOf } from '../../../src/core/partitions/partition-of.ts'
import { after, cancel, defineAggregate, defineHandler, defineProcess, send } from '../../../src/index.ts'
import { createTestCluster } from '../../../src/testing/index.ts'
import { createServedWorld } from '../../support/served-world.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const order = defineAggregate({
  type: 'order',
  emptyState: { seen: [] },
  handle: (_, { type }) => ({ type, data: {} }),
  apply: ({ seen }, { type }) => ({ seen: [...seen, type] }),
})

const deadline = defineProcess({
  name: 'deadline',
  filter: { aggregateTypes: ['order'] },
  correlate: event => event.aggregate.id,
  emptyState: {},
  react(_, event) {
    const tell = type => send('order', event.aggregate.id, { type })
    if (event.type === 'Placed') return [after('15s', tell('Expired'), { name: 'expiry' })]
    if (event.type === 'Booked') return [after('15s', tell('Woken'), { skipAfter: '5s' })]
    if (event.type === 'Dated') return [after('15s', tell('Reminded'), { since: event, late: '1s' })]
    return event.type === 'Paid' ? [cancel('expiry'), tell('Shipped')] : []
  },
})

const application = { partitions: 3, aggregates: [order], processes: [deadline] }
const tell = (node, id, type) => node.execute('order', id, { type, data: {} })
const seenBy = async (node, id) => (await node.loadAggregate('order', id)).state.seen

t.test('a pause survives a restart, and counts as downtime', async t => {
  const { start, stop, advance, cli } = await createServedWorld(t)
  let node = await start('data', application)
  await advance(1000)
  for (const id of ['paid', 'unpaid']) await tell(node, id, 'Placed')
  await tell(node, 'room', 'Booked')
  await advance(1000)
  t.match(await cli('processes pause deadline'), {
    code: 0,
    out: /^deadline is paused.*downtime: no event is lost.*late and skipAfter.*processes resume deadline\n$/,
  })
  await tell(node, 'paid', 'Paid')
  await tell(node, 'date', 'Dated')
  await stop('data')
  node = await start('data', application)
  await advance(40_000)
  const seen = () => Promise.all(['paid', 'unpaid', 'room', 'date'].map(id => seenBy(node, id)))
  t.same(await seen(), [['Placed', 'Paid'], ['Placed'], ['Booked'], ['Dated']])
  t.match((await cli('processes')).out, /^deadline +paused /m)
  const { problems } = await node.status()
  t.match(problems, { length: 1, 0: /process deadline is paused.*glyn-node processes resume deadline/ })
  t.same(JSON.parse((await cli('processes resume deadline --json')).out), {
    name: 'deadline',
    isPaused: false,
  })
  await advance(3000)
  t.same(await seen(), [['Placed', 'Paid', 'Shipped'], ['Placed', 'Expired'], ['Booked'], ['Dated']])
  t.match(await cli('processes pause dedline'), { err: /did you mean deadline/ })
})

t.test(
  'no timer fires during a pause, although no event waits, and a handler of the same name continues',
  t =>
    onVirtualTime(t, async world => {
      const handled = []
      const handlers = [defineHandler({ name: 'deadline', handle: ({ type }) => void handled.push(type) })]
      const node = await world.start('a', { ...application, handlers })
      await tell(node, 'o', 'Placed')
      await world.advance(1000)
      await node.processes.pause('deadline')
      await world.advance(30_000)
      t.match(
        await node.processes.list(),
        [{ timers: 1, pausedBy: 'operator' }],
        'the timer is still pending',
      )
      await tell(node, 'o', 'Noted')
      await world.advance(1000)
      t.same(
        [await seenBy(node, 'o'), handled],
        [
          ['Placed', 'Noted'],
          ['Placed', 'Noted'],
        ],
      )
    }),
)

t.test('after a partial resume, a timer waits for the events of a paused partition', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', application)
    const home = id => partitionOf({ type: 'glyn.process.deadline', id }, 3)
    const id = ['a', 'b', 'c', 'd', 'e'].find(id => home(id) !== partitionOf({ type: 'order', id }, 3))
    await tell(node, id, 'Placed')
    await world.advance(1000)
    await node.processes.pause('deadline')
    await tell(node, id, 'Paid')
    const change = { kind: 'process', name: 'deadline', isPaused: false } as const
    await Promise.all([world.partsOf('a').reactions.setPaused(home(id), change), world.advance(40_000)])
    t.same(await seenBy(node, id), ['Placed', 'Paid'])
    t.match(JSON.stringify(await node.status()), /the process is paused on partition \d; repeat/)
    await node.processes.resume('deadline')
    await world.advance(3000)
    t.same(await seenBy(node, id), ['Placed', 'Paid', 'Shipped'])
  }),
)

t.test('a test cluster skips time while a process manager is paused', async t => {
  const cluster = await createTestCluster(application)
  t.teardown(() => cluster.close())
  const [node] = cluster.nodes
  await tell(node, 'o', 'Placed')
  await cluster.advance('1s')
  await node.processes.pause('deadline')
  await tell(node, 'o', 'Noted')
  await cluster.advance('1d')
  t.same(await seenBy(node, 'o'), ['Placed', 'Noted'])
  await node.processes.resume('deadline')
  await cluster.advance('2s')
  t.same(await seenBy(node, 'o'), ['Placed', 'Noted', 'Expired'])
})
