// Code that mutates its state must not pass one instance's data to another through `emptyState`.
import t from 'tap'
import { type AnyProcess, defineProcess, end, send } from '../../../src/index.ts'
import { createTestCluster, eventsOf, givenProcess } from '../../../src/testing/index.ts'
import { counter } from '../../support/counter.ts'

interface State {
  readonly names: string[]
}

const base = () => ({ name: 'collect', emptyState: { names: [] } as State })

function collect(state: State, name: string) {
  state.names.push(name)
  return { state }
}

/** Sends one command for each id, and returns the state of Bob's instance. */
async function stateOfBob(process: AnyProcess, ids = ['ann', 'bob']) {
  const cluster = await createTestCluster({ partitions: 1, aggregates: [counter], processes: [process] })
  try {
    const [node] = cluster.nodes
    for (const id of ids) await node.execute(counter, id, { type: 'Add', data: { by: 1 } })
    await cluster.settle()
    return ((await node.loadAggregate('glyn.process.collect', 'bob')).state as { state: State }).state
  } finally {
    await cluster.close()
  }
}

const inReact = () =>
  defineProcess({
    ...base(),
    correlate: event => event.aggregate.id,
    react: (state, event) => collect(state, event.aggregate.id),
  })

t.test('a mutation in react stays in its instance', async t => {
  t.same(await stateOfBob(inReact()), { names: ['bob'] })
})

t.test('a mutation in rejected stays in its instance', async t => {
  const process = defineProcess({
    ...base(),
    correlate: event => event.aggregate.id,
    react: (_state, event) => [send('counter', event.aggregate.id, { type: 'Add', data: { by: -5 } })],
    rejected: (state, { aggregate }) => collect(state, aggregate.id),
  })
  t.same(await stateOfBob(process), { names: ['bob'] })
})

t.test('givenProcess reports a mutation of the empty state', async t => {
  const events = eventsOf(counter, 'ann', [{ type: 'Added', data: { by: 1 } }])
  t.throws(() => givenProcess(inReact()).when(events).then([]), { code: 'AGGREGATE_FAILED' })
})

t.test('a mutation in a restarted instance stays in that instance', async t => {
  const process = defineProcess({
    ...base(),
    correlate: event => event.aggregate.id,
    restartOn: () => true,
    react: (state, { aggregate, sequence }) => (sequence === 1 ? [end()] : collect(state, aggregate.id)),
  })
  t.same(await stateOfBob(process, ['ann', 'ann', 'bob', 'bob']), { names: ['bob'] })
})
