// An activity's result is recorded once, and each of its commands takes effect once or is rejected once.
import t from 'tap'
import { defineAggregate, defineProcess, send } from '../../../src/index.ts'
import { healAll, isolate, leaderOf, nextLeader, startCluster, startMember } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import {
  charge,
  optionsOf,
  order,
  pay,
  problemsOf,
  record,
  recordUnknown,
  seenBy,
  startShop,
  statusOf,
  untilSeen,
} from './orders.ts'

t.test('the result becomes an event, which the story connects to the call', t =>
  onVirtualTime(t, async world => {
    const contexts = []
    const handle = ({ aggregate }, context) => {
      contexts.push(context)
      return [record(aggregate.id, 'ch-1'), record('ledger')]
    }
    const node = await startShop(world, charge({ handle }), { partitions: 3 })
    const paid = await pay(node, 'o1')
    t.same(await untilSeen(world, node, 'o1', 2), ['Pay', 'Record ch-1'])
    t.match(contexts, [{ idempotencyKey: 'charge:order/o1/1', attempt: 1, cursor: undefined }])
    const [, recorded] = await node.loadEvents('order', 'o1')
    t.match(recorded.metadata, { 'glyn.causationId': 'order/o1/1', correlationId: paid.commandId })
    const flow = await node.flow()
    t.match(
      flow.lines.filter(({ from }) => flow.boxes[from].name === 'charge'),
      [{ count: 2 }],
      'the flow shows its commands',
    )
    const { lanes, boxes } = await node.story('order/o1')
    const step = boxes.find(({ kind }) => kind === 'step')
    t.match(step, { told: 'order/o1/1', commands: [{ command: 'Record', state: 'done' }, { state: 'done' }] })
    t.equal(lanes[step.lane].name, 'activity.charge')
    t.same(
      boxes
        .filter(({ because }) => because === step.id)
        .map(({ id }) => id)
        .sort(),
      ['order/ledger/1', 'order/o1/2'],
    )
    t.match(await statusOf(node), {
      kind: 'handler',
      isActivity: true,
      state: 'running',
      refused: 0,
      calls: { running: 0 },
    })
  }),
)

t.test('after a crash, a recorded result is found and the call is not repeated', t =>
  onVirtualTime(t, async world => {
    let calls = 0
    const activity = charge({ handle: ({ aggregate }) => record(aggregate.id, ++calls) })
    let node = await startShop(world, activity)
    await pay(node, 'o1')
    await pay(node, 'o1')
    await untilSeen(world, node, 'o1', 4)
    world.kill('a')
    node = await startShop(world, charge({ ...activity, name: 'bill', formerly: 'charge' }))
    await pay(node, 'o1')
    const seen = await untilSeen(world, node, 'o1', 6)
    t.same(
      seen.filter(one => one !== 'Pay'),
      ['Record 1', 'Record 2', 'Record 3'],
    )
    t.equal(calls, 3)
  }),
)

t.test('the next event of an aggregate waits for the commands of the previous one, so load sees them', t =>
  onVirtualTime(t, async world => {
    const handle = async (_, { load }) => record('ledger', (await load(order, 'ledger')).sequence)
    const node = await startShop(world, charge({ handle }), { partitions: 3 })
    await Promise.all([pay(node, 'o1'), pay(node, 'o1'), pay(node, 'o1')])
    t.same(await untilSeen(world, node, 'ledger', 3), ['Record 0', 'Record 1', 'Record 2'])
  }),
)

/** Starts three nodes and a payment. The test ends each call, and then the first leader is cut off. */
async function withTwoLeaders(world, options = {}) {
  const calls = []
  const handle = (_, { signal }) => new Promise(resolve => calls.push({ resolve, signal }))
  await startCluster(world, 3, optionsOf(charge({ handle, ...options })))
  const old = leaderOf(world, 1)
  await pay(old, 'o1')
  await world.until(() => calls.length === 1, 'the first call')
  isolate(world, old)
  return { calls, next: await nextLeader(world, 1, old) }
}

t.test('a call outlasts a leader change, and only the first of two different answers takes effect', t =>
  onVirtualTime(t, async world => {
    const { calls, next } = await withTwoLeaders(world, { timeoutMs: 600_000 })
    await world.until(() => calls.length === 2, 'the new leader calls too')
    await world.advance(3000)
    t.notOk(calls[0].signal.aborted, 'the old call continues')
    calls[0].resolve(record('first'))
    await world.advance(15_000)
    healAll(world)
    t.same(
      await untilSeen(world, next, 'first', 1),
      ['Record'],
      'the old leader sends its answer to the current one',
    )
    calls[1].resolve(record('second'))
    await world.advance(20_000)
    t.same([await seenBy(next, 'first'), await seenBy(next, 'second')], [['Record'], []])
    t.equal(calls.length, 2)
  }),
)

t.test('a result that loses against giving up is listed, and an operator can send it', t =>
  onVirtualTime(t, async world => {
    const options = { giveUpAfter: '500ms', timeoutMs: 10_000, onGiveUp: recordUnknown }
    const { calls, next } = await withTwoLeaders(world, options)
    calls[0].resolve(record('o1', 'ch-1'))
    t.same(await untilSeen(world, next, 'o1', 2), ['Pay', 'Unknown expired'])
    healAll(world)
    await world.until(
      async () => (await next.processes.refused('charge')).length > 0,
      'the late result is listed',
    )
    t.match(await next.processes.refused('activity.charge'), [{ code: 'late_result', command: 'Record' }])
    t.same(await seenBy(next, 'o1'), ['Pay', 'Unknown expired'])
    t.match(await next.processes.retryRefused('charge', { all: true }), { sent: 1, left: 0 })
    t.same(await seenBy(next, 'o1'), ['Pay', 'Unknown expired', 'Record ch-1'])
  }),
)

for (const [nodes, callMs] of [
  [1, 2000],
  [3, 4000],
])
  t.test(`a stopping node records the answer of a call of ${callMs} ms (${nodes} nodes)`, t =>
    onVirtualTime(t, async world => {
      let calls = 0
      async function handle({ aggregate }) {
        const number = ++calls
        await world.advance(callMs)
        return record(aggregate.id, number)
      }
      const options = optionsOf(charge({ handle }))
      await startCluster(world, nodes, options)
      const leader = leaderOf(world, 1)
      await pay(leader, 'o1')
      await world.until(() => calls === 1, 'the call', { everyMs: 10 })
      await world.stop(leader.peerId)
      const node = world.nodes()[0] ?? (await startMember(world, leader.peerId, options))
      t.same(await untilSeen(world, node, 'o1', 2), ['Pay', 'Record 1'])
    }),
  )

t.test('a rejected command goes to rejected, or else on the list', t =>
  onVirtualTime(t, async world => {
    const handle = ({ aggregate }) => [record(aggregate.id, undefined, 'Refuse'), record(aggregate.id)]
    function rejected({ aggregate: { id } }, { code, command }) {
      if (id === 'throws') throw new Error('a bug')
      return id === 'again' ? record(id, undefined, 'Refuse') : record(id, `${command.type} ${code}`, 'Undo')
    }
    let node = await startShop(world, charge({ handle, rejected }))
    for (const id of ['undone', 'throws', 'again']) await pay(node, id)
    await untilSeen(world, node, 'again', 2)
    world.kill('a')
    node = await startShop(world, charge({ handle, rejected }))
    await world.advance(6000)
    t.same(await seenBy(node, 'undone'), ['Pay', 'Undo Refuse refused', 'Record'])
    const listed = await node.processes.refused('charge')
    t.same(listed.map(({ aggregate, code }) => `${aggregate.id} ${code}`).sort(), [
      'again refused',
      'throws refused',
    ])
    t.match(await problemsOf(node), /2 commands of activity charge did not take effect/)
    t.match(await node.failures.list(), { owners: [{ name: 'activity.charge', total: 2 }] })
  }),
)

t.test('a command to an unknown type is listed after a while, without another call', t =>
  onVirtualTime(t, async world => {
    let calls = 0
    const lost = send('nothing', 'n', { type: 'Do' })
    const node = await startShop(
      world,
      charge({ onError: 'park', attempts: 1, handle: () => ++calls && [lost, lost, record('o1')] }),
    )
    await pay(node, 'o1')
    await world.until(async () => (await node.processes.refused('charge')).length === 2, 'both are listed', {
      everyMs: 5000,
    })
    t.match(await node.processes.refused('charge'), [
      { code: 'UNKNOWN_AGGREGATE_TYPE' },
      { code: 'UNKNOWN_AGGREGATE_TYPE' },
    ])
    t.same(
      [calls, await seenBy(node, 'o1'), await node.handlers.parked('charge')],
      [1, ['Pay', 'Record'], []],
    )
  }),
)

t.test('each part of a split event gets its own result, also after it was deferred', t =>
  onVirtualTime(t, async world => {
    const split = () => [1, 2, 3].map(part => ({ type: 'Pay', data: { part } }))
    const splitting = defineAggregate({ ...order, upcast: { PayThrice: { into: ['Pay'], split } } })
    let node = await startShop(world, charge())
    await node.handlers.pause('charge')
    await node.execute('order', 'o1', { type: 'PayThrice', data: {} })
    await world.stop('a')
    async function handle({ data }, { idempotencyKey }) {
      if (data.part === 2) await world.advance(15_000)
      return record('ledger', idempotencyKey)
    }
    node = await startShop(world, charge({ handle }), { aggregates: [splitting] })
    await node.handlers.resume('charge')
    t.same(
      await untilSeen(world, node, 'ledger', 3),
      ['', '#2', '#3'].map(part => `Record charge:order/o1/1${part}`),
    )
  }),
)

t.test('a process manager may have the name of an activity', t =>
  onVirtualTime(t, async world => {
    const process = defineProcess({
      name: 'charge',
      filter: { eventTypes: ['Record'] },
      correlate: ({ aggregate }) => `order/${aggregate.id}`,
      emptyState: {},
      react: (_, { aggregate }) => [record(aggregate.id, undefined, 'Ship')],
    })
    const node = await startShop(world, charge(), { processes: [process] })
    await pay(node, 'o1')
    t.same(await untilSeen(world, node, 'o1', 3), ['Pay', 'Record', 'Ship'])
  }),
)
