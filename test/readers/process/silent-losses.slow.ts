// A state that is not returned, and an ignored event that starts instances, are reported and behave as before.
import t from 'tap'
import { defineAggregate, defineProcess, end, reject, send } from '../../../src/index.ts'
import { createTestCluster } from '../../../src/testing/index.ts'

const bike = defineAggregate({
  type: 'bike',
  emptyState: {},
  handle: (_, { type, data }) => (type === 'Fail' ? reject('no', 'no') : { type, data }),
  apply: state => state,
})

async function start(t, fields) {
  const warnings: string[] = []
  const onWarning = ({ code, message }) => code === 'GLYN_SILENT_LOSS' && warnings.push(message)
  process.on('warning', onWarning)
  const rentals = defineProcess({
    name: 'rentals',
    correlate: event => event.aggregate.id,
    emptyState: { renters: [] },
    ...fields,
  })
  const cluster = await createTestCluster({ partitions: 1, aggregates: [bike], processes: [rentals] })
  t.teardown(async () => {
    process.off('warning', onWarning)
    await cluster.close()
  })
  const [node] = cluster.nodes
  /** Returns the notes about the process manager after these events. */
  async function notesAfter(id: string, ...types: string[]) {
    for (const type of types) {
      await node.execute('bike', id, { type, data: {} })
      await cluster.advance('1s')
    }
    const { notes, problems } = await node.status()
    t.same(problems, [])
    return notes.filter(note => note.includes('process rentals'))
  }
  const stateOf = async (id: string) => (await node.loadAggregate('glyn.process.rentals', id)).state
  return { cluster, node, warnings, notesAfter, stateOf }
}

t.test('a state that react changes without returning it is discarded and reported once', async t => {
  const { notesAfter, stateOf, warnings } = await start(t, {
    react(state, { type }) {
      if (type !== 'Read') state.renters.push(type)
      return type === 'Kept' ? { state } : []
    },
  })
  t.same(await notesAfter('b-1', 'Kept', 'Read'), [], 'a changed state that is returned is fine')
  const text = /state of instance b-1 in react to Lost without returning it.*return \{ state, do/
  t.match(await notesAfter('b-1', 'Lost', 'Lost'), [text])
  t.match(warnings, [text])
  t.match(await stateOf('b-1'), { state: { renters: ['Kept'] } })
})

t.test('a state that rejected changes without returning it is reported', async t => {
  const { notesAfter } = await start(t, {
    react: () => [send('bike', 'b-2', { type: 'Fail' })],
    rejected(state) {
      state.hasFailed = true
    },
  })
  t.match(await notesAfter('b-1', 'Rented'), [/instance b-1 in rejected without returning it/])
})

const billing = {
  react: (_, { type, aggregate }) =>
    type === 'Returned' ? [send('bike', aggregate.id, { type: 'Billed' }), end()] : [],
}
const ignored = /instance b-1 of process rentals has ended, and ignored Rented \(bike\/b-1\/\d\).*restartOn/

t.test(
  'an ended instance that ignores a starting event is reported for a day, also after a restart',
  async t => {
    const { cluster, notesAfter, stateOf, warnings } = await start(t, billing)
    t.same(await notesAfter('b-1', 'Rented', 'Returned', 'Washed'), [], 'other types are ignored silently')
    await cluster.restart('a')
    t.match(await notesAfter('b-1', 'Rented', 'Rented'), [ignored])
    t.match(warnings, [ignored])
    t.match(await stateOf('b-1'), { ended: true, sequence: 2 })
    await cluster.advance('25h')
    t.same(await notesAfter('b-1'), [])
  },
)

t.test('a type counts as starting if another instance has acted on it first', async t => {
  const { notesAfter } = await start(t, {
    react: (state, { type }) => ({ Rented: { state }, Returned: [end()] })[type],
  })
  t.same(await notesAfter('b-3', 'Washed'), [])
  t.same(await notesAfter('b-2', 'Rented'), [])
  t.same(await notesAfter('b-1', 'Returned', 'Washed'), [])
  t.match(await notesAfter('b-1', 'Rented'), [ignored])
})

t.test("the event of the instance's own last command is not reported", async t => {
  const { notesAfter } = await start(t, { react: () => [send('bike', 'b-1', { type: 'Rented' }), end()] })
  t.same(await notesAfter('b-1', 'Rented'), [])
})

t.test('a starting event that restartOn does not select is reported', async t => {
  const { notesAfter } = await start(t, { ...billing, restartOn: ({ type }) => type === 'Reserved' })
  t.same(await notesAfter('b-1', 'Rented', 'Returned', 'Reserved', 'Rented', 'Returned'), [])
  t.match(await notesAfter('b-1', 'Rented'), [ignored])
})

t.test('a starting event that was queued behind a parked event is reported', async t => {
  let isBroken = true
  const { cluster, node, notesAfter } = await start(t, {
    react(state, event) {
      if (event.type === 'Returned' && isBroken) throw new Error('no tariff')
      return billing.react(state, event)
    },
  })
  for (const type of ['Rented', 'Returned', 'Rented']) await node.execute('bike', 'b-1', { type, data: {} })
  await cluster.advance('1m')
  isBroken = false
  await node.processes.retryRefused('rentals', { all: true })
  await cluster.advance('1m')
  t.match(await notesAfter('b-1'), [ignored])
})

t.test('a queued event that restarts its instance is not reported', async t => {
  let isBroken = true
  const { cluster, node, notesAfter, stateOf } = await start(t, {
    restartOn: ({ type }) => type === 'Rented',
    react(state, event) {
      if (event.type === 'Returned' && isBroken) throw new Error('no tariff')
      return billing.react(state, event)
    },
  })
  for (const type of ['Rented', 'Returned', 'Rented']) await node.execute('bike', 'b-1', { type, data: {} })
  await cluster.advance('1m')
  isBroken = false
  await node.processes.retryRefused('rentals', { all: true })
  await cluster.advance('1m')
  t.same(await notesAfter('b-1'), [])
  t.match(await stateOf('b-1'), { ended: false, restartedBy: Number })
})

t.test('harmlessAfterEnd silences the note, and ended instances are still removed', async t => {
  const fields = { ...billing, harmlessAfterEnd: { events: ['Rented'] }, keepFor: '1h' }
  const { cluster, node, notesAfter, warnings } = await start(t, fields)
  t.same(await notesAfter('b-1', 'Rented', 'Returned', 'Rented'), [])
  t.same(warnings, [])
  await cluster.advance('3h')
  t.match(await node.processes.waitForEnd('rentals', 'b-1'), { endedBy: null })
})
