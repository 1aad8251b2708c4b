// A step fails rather than lose a changed state, or the second run of a workflow.
import t from 'tap'
import { cancel, defineAggregate, defineProcess, end, reject, send } from '../../../src/index.ts'
import { createTestCluster, eventsOf, givenProcess } from '../../../src/testing/index.ts'

const bike = defineAggregate({
  type: 'bike',
  emptyState: {},
  handle: (_, { type, data }) => (type === 'Fail' ? reject('no', 'no') : { type, data }),
  apply: state => state,
})

const rentals = fields =>
  defineProcess({
    name: 'rentals',
    correlate: event => event.aggregate.id,
    emptyState: { renters: [] },
    attempts: 1,
    ...fields,
  })

async function start(t, fields) {
  const cluster = await createTestCluster({ partitions: 1, aggregates: [bike], processes: [rentals(fields)] })
  t.teardown(() => cluster.close())
  const [node] = cluster.nodes
  /** Returns what waits for an operator after these events. */
  async function listedAfter(id: string, ...types: string[]) {
    for (const type of types) await node.execute('bike', id, { type, data: {} })
    await cluster.advance('2s')
    return await node.processes.refused('rentals')
  }
  const stateOf = async (id: string) => (await node.loadAggregate('glyn.process.rentals', id)).state
  const billsOf = async (id: string) =>
    (await node.loadEvents('bike', id)).filter(({ type }) => type === 'Billed').length
  return { cluster, node, listedAfter, stateOf, billsOf }
}

for (const [size, renters] of [
  ['small', []],
  ['large', Array.from({ length: 5000 }, String)],
])
  t.test(`a step fails if react changes a ${size} state without returning it`, async t => {
    const { listedAfter, stateOf } = await start(t, {
      emptyState: { renters },
      react(state, { type }) {
        if (type !== 'Read') state.renters.push(type)
        return type === 'Kept' ? { state } : []
      },
    })
    t.same(await listedAfter('b-1', 'Kept', 'Read'), [], 'a changed state that is returned is fine')
    t.match(await listedAfter('b-1', 'Lost'), [
      { event: 'bike/b-1/3', message: /without returning it\. Return \{ state, do/ },
    ])
    t.equal((await stateOf('b-1')).state.renters.at(-1), 'Kept')
  })

t.test('a command is listed if rejected changes the state without returning it', async t => {
  const { listedAfter } = await start(t, {
    react: () => [send('bike', 'b-2', { type: 'Fail' })],
    rejected(state) {
      state.hasFailed = true
    },
  })
  t.match(await listedAfter('b-1', 'Rented'), [{ command: 'Fail', code: 'no' }])
})

const bill = (id: string) => send('bike', id, { type: 'Billed' })
const billing = {
  react: (_, { type, aggregate }) =>
    ({
      Rented: [bill(aggregate.id)],
      Reserved: [bill('desk')],
      Washed: [bill('wash'), end()],
      Returned: [end()],
    })[type],
}
const parked = {
  command: 'Rented',
  message: /has ended, but Rented starts instances\. Add restartOn.*harmlessAfterEnd/,
}

t.test('a start event after the end stays parked through restarts, until restartOn takes it', async t => {
  const { cluster, listedAfter, stateOf, billsOf } = await start(t, { ...billing, keepFor: '1h' })
  t.same(
    await listedAfter('b-1', 'Rented', 'Returned', 'Washed'),
    [],
    'an event that would end a new instance is ignored',
  )
  await cluster.restart('a')
  t.match(await listedAfter('b-1', 'Rented', 'Returned'), [parked])
  await cluster.restart('a')
  await cluster.advance('3h')
  t.match(await listedAfter('b-1'), [parked])
  t.equal(await billsOf('b-1'), 1)

  await cluster.restart('a', {
    processes: [rentals({ ...billing, restartOn: ({ type }) => type === 'Rented' })],
  })
  await cluster.advance('1m')
  t.same([await listedAfter('b-1'), await billsOf('b-1')], [[], 2])
  t.match(await stateOf('b-1'), { ended: true, restartedBy: Number })
})

t.test('an operator can drop a start event, and the next one behind it is then parked', async t => {
  const { node, listedAfter, billsOf } = await start(t, billing)
  await listedAfter('b-1', 'Rented', 'Returned')
  for (
    let waiting = await listedAfter('b-1', 'Rented', 'Returned', 'Rented'), left = 2;
    left > 0;
    left -= 1
  ) {
    t.match(waiting, [parked])
    await node.processes.dropRefused('rentals', { all: true })
    waiting = await listedAfter('b-1')
  }
  t.same([await listedAfter('b-1'), await billsOf('b-1')], [[], 1])
})

t.test('an event that would begin a run is parked, whatever the node has seen', async t => {
  const { cluster, listedAfter } = await start(t, billing)
  t.match(await listedAfter('b-1', 'Reserved', 'Returned', 'Rented'), [parked], 'it has begun no instance')
  await listedAfter('b-2', 'Rented')
  await listedAfter('b-3', 'Reserved', 'Returned')
  await cluster.restart('a')
  t.match(await listedAfter('b-3', 'Rented'), [parked, parked], 'it has begun one before a restart')
})

t.test('a late event that a new instance would only note in its state is ignored', async t => {
  const { listedAfter } = await start(t, {
    react: (state, event) =>
      event.type === 'Paid' ? { state: { isPaid: true }, do: [cancel('due')] } : billing.react(state, event),
  })
  t.same(await listedAfter('b-1', 'Rented', 'Returned', 'Paid'), [])
  t.match(
    await listedAfter('b-2', 'Paid', 'Returned', 'Paid'),
    [{ command: 'Paid' }],
    'it has begun this one',
  )
})

t.test('an instance that ended at its first event parks an event that would begin one', async t => {
  const { listedAfter } = await start(t, billing)
  t.same(await listedAfter('b-1', 'Returned', 'Returned', 'Moved'), [])
  t.match(await listedAfter('b-1', 'Rented'), [parked])
})

t.test("the event of the instance's own last command is ignored", async t => {
  const { listedAfter } = await start(t, { react: () => [send('bike', 'b-1', { type: 'Rented' }), end()] })
  t.same(await listedAfter('b-1', 'Rented'), [])
})

t.test('a start event that restartOn does not select is ignored', async t => {
  const { listedAfter, billsOf } = await start(t, {
    ...billing,
    restartOn: ({ type }) => type === 'Reserved',
  })
  t.same([await listedAfter('b-1', 'Rented', 'Returned', 'Rented'), await billsOf('b-1')], [[], 1])
})

t.test('harmlessAfterEnd ignores a start event, and ended instances are still removed', async t => {
  const fields = { ...billing, harmlessAfterEnd: { events: ['Rented'] }, keepFor: '1h' }
  const { cluster, node, listedAfter } = await start(t, fields)
  t.same(await listedAfter('b-1', 'Rented', 'Returned', 'Rented'), [])
  await cluster.advance('3h')
  t.match(await node.processes.waitForEnd('rentals', 'b-1'), { endedBy: null })
})

t.test('givenProcess refuses a start event after the end', async t => {
  const events = eventsOf(
    bike,
    'b-1',
    ['Rented', 'Returned', 'Rented'].map(type => ({ type, data: {} })),
  )
  t.throws(() => givenProcess(rentals(billing), events), { message: parked.message })
})

t.test('an event of the starting type is ignored if it would begin nothing', async t => {
  const { node, listedAfter } = await start(t, {
    filter: { eventTypes: ['Changed'] },
    react: (state, { aggregate, data }) =>
      ({ rented: [bill(aggregate.id)], returned: [end()] })[data.to] ?? { state },
  })
  const change = (to: string) => node.execute('bike', 'b-1', { type: 'Changed', data: { to } })
  for (const to of ['rented', 'returned', 'washed', 'returned']) await change(to)
  t.same(await listedAfter('b-1'), [])
  await change('rented')
  t.match(await listedAfter('b-1'), [{ event: /^bike\/b-1\//, message: /Changed starts instances/ }])
})

for (const [how, ignore] of [
  ['nothing', () => []],
  ['the same state', state => ({ state })],
])
  t.test(`an instance begins with its first effect, not with an event that returned ${how}`, async t => {
    const { cluster, listedAfter } = await start(t, {
      react: (state, event) => billing.react(state, event) ?? ignore(state),
    })
    t.same(await listedAfter('b-1', 'Bought', 'Rented', 'Returned', 'Washed', 'Bought'), [])
    await cluster.restart('a')
    t.match(await listedAfter('b-1', 'Rented'), [parked])
  })
