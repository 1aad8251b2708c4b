// What a stop, a pause or a long history must not change in a run.
import t from 'tap'
import { RunRecord } from '../../../src/readers/process/workflow/run-record.ts'
import { finished, startShop, workflow } from './shop.ts'

t.test('a sleep until a date ends at that date, although a bug has stopped the run for days', async t => {
  const release = (prepare: () => unknown) =>
    workflow(async (_, flow) => {
      prepare()
      await flow.sleep('launch', '2026-01-05T12:00:00Z')
      return new Date().toISOString().slice(0, 16)
    })
  const { cluster, emit, stateOf } = await startShop(
    t,
    release(() => undefined.length),
  )
  await emit('Placed')
  await cluster.advance('3d')
  await cluster.deploy({ processes: [release(() => {})] })
  await cluster.advance('5d')
  t.strictSame(await stateOf(), finished('2026-01-05T12:00'))
})

t.test(
  'a run that a pause has interrupted does not begin again, which could give it a second key',
  async t => {
    let begun = 0
    const { cluster, node, emit, endOf } = await startShop(
      t,
      workflow(
        async (_, flow) => {
          await flow.step('first', () => cluster.sleep('2s'))
          await flow.step('second', () => {})
        },
        { subject: () => `person-${++begun}` },
      ),
    )
    await emit('Placed')
    await cluster.sleep('1s')
    const begunBefore = begun
    await node.processes.pause('fulfil')
    await cluster.sleep('2s')
    await node.processes.resume('fulfil')
    await endOf()
    t.equal(begun, begunBefore)
  },
)

t.test('the events that no wait wants do not slow a turn down', async t => {
  const record = new RunRecord()
  const apply = step =>
    record.apply(
      { sequence: record.sequence + 1, index: 1, metadata: '{}' },
      { input: { type: 'none' }, ...step },
    )
  const receive = type =>
    apply({ input: { type: 'event' }, received: { type, aggregate: { type: 'order' } } })
  apply({ turn: { number: 1, answers: [], starts: [{ name: 'Paid', kind: 'wait', types: ['Paid'] }] } })
  for (let count = 0; count < 1000; count += 1) receive('Viewed')
  receive('Paid')
  const compared = []
  const renamed = { get: type => void compared.push(type) }
  t.strictSame(record.arrived({ startOn: 'Placed', cancelOn: ['Cancelled'] }, renamed), [
    { name: 'Paid', input: 1002 },
  ])
  t.ok(compared.length < 10, `${compared.length} comparisons`)
})
