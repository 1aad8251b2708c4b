// The testing helpers warn about unknown fields, and tests that passed with earlier releases still pass.
import t from 'tap'
import { after, defineAggregate, defineProcess, send } from '../../src/index.ts'
import {
  createTestCluster,
  eventsOf,
  given,
  givenEvents,
  givenHandler,
  givenProcess,
  simulate,
} from '../../src/testing/index.ts'
import { captureFieldWarnings, untyped } from '../support/field-warnings.ts'

const lamp = defineAggregate({
  type: 'lamp',
  emptyState: {},
  handle: () => ({ type: 'Lit', data: {} }),
  apply: state => state,
})
const light = { type: 'Light', data: {} }
const lit = { type: 'Lit', data: {} } as const
const withTypo = (type: string): typeof lamp => untyped({ ...lamp, type, subjects: () => 'ann' })
const dimmer = (name: string) =>
  defineProcess({
    name,
    correlate: () => 'all',
    emptyState: {},
    react: () => [after('1h', send(lamp, 'b', light), untyped({ nmae: 'dim' }))],
  })

t.test('given/when/then warns once about each field', async t => {
  const warnings = captureFieldWarnings(t)
  for (const _ of [1, 2])
    given(withTypo('torch'))
      .when(light, untyped({ commandID: 'c' }))
      .then(lit)
  const candle: typeof lamp = untyped({
    ...lamp,
    type: 'candle',
    handle: () => ({ type: 'Lit', payload: {} }),
  })
  given(candle).when(light).then(lit)
  givenEvents(untyped({ name: 'lamps', handle() {}, onErorr: 'park' }), [])
  givenHandler(untyped({ name: 'bulbs', handle() {}, startfrom: 'beginning' }))
  givenProcess(dimmer('dimmer'), eventsOf(lamp, 'a', [lit]))
    .after('1h')
    .then(send(lamp, 'b', light))
  t.strictSame(warnings, [
    'aggregate torch: the unknown field subjects is ignored; did you mean subject?',
    'when(): the unknown field commandID is ignored; did you mean commandId?',
    'aggregate candle: the unknown field payload in an event is ignored; did you mean data?',
    'query lamps: the unknown field onErorr is ignored; did you mean onError?',
    'handler bulbs: the unknown field startfrom is ignored; did you mean startFrom?',
    'process dimmer: the unknown field nmae in after() is ignored; did you mean name?',
  ])
})

t.test('a test cluster warns about definitions, actions and calls', async t => {
  const warnings = captureFieldWarnings(t)
  const aggregates = [withTypo('lantern')]
  const cluster = await createTestCluster({ aggregates, processes: [dimmer('fader')], partitions: 1 })
  t.teardown(() => cluster.close())
  await cluster.nodes[0].execute('lantern', 'a', light, untyped({ expectedVersion: 0 }))
  await cluster.settle()
  t.strictSame(warnings, [
    'aggregate lantern: the unknown field subjects is ignored; did you mean subject?',
    'execute(): the unknown field expectedVersion is ignored; did you mean expectedSequence?',
    'process fader: the unknown field nmae in after() is ignored; did you mean name?',
  ])
})

t.test('a simulation warns, and passes', async t => {
  const warnings = captureFieldWarnings(t)
  const { violation } = await simulate({
    ...{ partition: 9 },
    seed: 1,
    nodes: 1,
    partitions: 1,
    clients: 1,
    seconds: 0,
    faults: [],
    aggregates: [withTypo('beacon')],
    workload: client => client.pause(1000),
  })
  t.equal(violation, null)
  t.strictSame(warnings, [
    'simulate(): the unknown field partition is ignored; did you mean partitions?',
    'aggregate beacon: the unknown field subjects is ignored; did you mean subject?',
  ])
})
