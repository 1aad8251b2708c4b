// An aggregate whose events are gone: what it says to commands of before, and to new ones.
import t from 'tap'
import { defineAggregate } from '../../src/core/aggregate/aggregate.ts'
import type { Command } from '../../src/core/aggregate/command.ts'
import type { Outcome } from '../../src/core/aggregate/outcome.ts'
import { removedEventType, removeIdPrefix } from '../../src/core/aggregate/system-types.ts'
import { hasCode } from '../../src/core/errors.ts'
import { createMemoryStore } from '../../src/store/memory/memory-store.ts'
import { counterAggregate, holdable, partition, type SingleHost, startSingleHost } from './single-host.ts'

const key = { type: 'counter', id: 'a' }

/** As the leader does it when everybody is through. */
async function remove(solo: SingleHost): Promise<number> {
  const through = await solo.host.sequenceOf(partition, key)
  await solo.execute(key.id, { type: 'Remove', data: {} }, { commandId: `${removeIdPrefix}${through}` })
  return through
}

const codeOf = (outcome: Promise<Outcome>): Promise<string> =>
  outcome.then(
    one => (one.type === 'rejected' ? `rejected: ${one.code}` : 'accepted'),
    (error: unknown) => (error as { readonly code: string }).code,
  )

for (const [name, restarts] of [
  ['in memory', false],
  ['after a restart', true],
] as const)
  t.test(`an aggregate whose events are removed has ended: ${name}`, async t => {
    const store = holdable(createMemoryStore())
    const aggregate = counterAggregate({ snapshotEvery: 3 })
    let solo = await startSingleHost({ store, aggregate })
    t.teardown(() => solo.stop())
    await solo.add('a', 1, 'first')
    await solo.add('a', 2, 'second')
    t.equal(await remove(solo), 2)
    await store.removeEvents(partition, [{ aggregate: key, throughSequence: 2 }])
    if (restarts) {
      await solo.stop()
      solo = await startSingleHost({ store, aggregate })
    }
    const add = { type: 'Add', data: { by: 1 } }
    t.equal(await codeOf(solo.execute('a', add, { commandId: 'new' })), 'AGGREGATE_ENDED')
    t.equal(await codeOf(solo.execute('a', add, { commandId: 'first' })), 'OUTCOME_REMOVED')
    t.equal(
      await codeOf(solo.execute('a', add, { commandId: 'glyn:out/p/new', keepsOutcome: true })),
      'rejected: AGGREGATE_ENDED',
      'a process is told as of any refusal',
    )
    const events = await solo.host.loadEvents(partition, key, { fromSequence: 1, limit: 10 })
    t.match(events, [{ type: removedEventType, sequence: 3, data: '{"through":2}' }])
    t.equal(events.length, 1, 'nothing was added')
    t.strictSame((await solo.load('a')).state, { total: 0 })
    t.equal(store.latestSnapshot(key), undefined)
    t.equal(await remove(solo), 3, 'nothing is removed twice')
    t.equal(await solo.host.sequenceOf(partition, key), 3)
  })

t.test('a command of a process that was accepted before stays so', async t => {
  const solo = await startSingleHost()
  t.teardown(() => solo.stop())
  const add = { type: 'Add', data: { by: 1 } }
  const sent = { commandId: 'glyn:out/payment/1', keepsOutcome: true } as const
  await solo.execute('a', add, sent)
  await remove(solo)
  await solo.store.removeEvents(partition, [{ aggregate: key, throughSequence: 1 }])
  t.match(await solo.execute('a', add, sent), { type: 'accepted', events: [], replayed: true })
})

t.test('what was decided on the events of before is refused, and so are events from elsewhere', async t => {
  const solo = await startSingleHost()
  t.teardown(() => solo.stop())
  await solo.add('a', 1, 'first')
  await remove(solo)
  await solo.store.removeEvents(partition, [{ aggregate: key, throughSequence: 1 }])
  const append = (commandId: string, expectedSequence: number, type = 'Added') =>
    solo.host.append(partition, [
      {
        partition,
        aggregate: key,
        expectedSequence,
        commandId,
        timeMs: 1,
        metadata: '{}',
        events: [{ type, version: 1, data: '{"by":1,"through":1}' }],
      },
    ])
  t.match(await append('other', 2), [{ type: 'failed', error: { code: 'AGGREGATE_ENDED' } }])
  t.match(await append('first', 0), [{ type: 'failed', error: { code: 'OUTCOME_REMOVED' } }])
  await solo.add('b', 1)
  const forged = await solo.host.append(partition, [
    {
      partition,
      aggregate: { type: 'counter', id: 'b' },
      expectedSequence: 1,
      commandId: 'x',
      timeMs: 1,
      metadata: '{}',
      events: [{ type: removedEventType, version: 1, data: '{"through":1}' }],
    },
  ])
  t.match(forged, [{ type: 'failed' }], 'nobody removes events by appending some')
  t.ok(forged[0]?.type === 'failed' && hasCode(forged[0].error, 'INVALID_ARGUMENT'))
})

t.test('nobody is told that another one of the group has ended before that is committed', async t => {
  const seat = defineAggregate({
    ...({ type: 'counter', grouped: true, emptyState: {} } as const),
    handle(_, { type }: Command<'Take' | 'TakeBoth', object>, { group }) {
      if (type === 'TakeBoth') group.execute('counter', key.id, { type: 'Take', data: {} })
      return { type: 'Taken', data: {} }
    },
    apply: state => state,
  })
  const solo = await startSingleHost({ aggregate: seat })
  t.teardown(() => solo.stop())
  const takeBoth = () => codeOf(solo.execute('a/next', { type: 'TakeBoth', data: {} }))
  await takeBoth()
  solo.store.hold()
  const told: string[] = []
  const removal = solo.execute(key.id, { type: 'Remove', data: {} }, { commandId: `${removeIdPrefix}1` })
  const refusal = takeBoth().then(code => told.push(code))
  await new Promise(resolve => setImmediate(resolve))
  t.same(told, [], 'a leader that is deposed meanwhile would have been wrong')
  solo.store.release()
  await Promise.all([removal, refusal])
  t.same(told, ['AGGREGATE_ENDED'])
})

t.test('no append or command is refused permanently for a state that is only proposed', async t => {
  const solo = await startSingleHost()
  t.teardown(() => solo.stop())
  await solo.add('a', 1)
  await solo.add('b', 1)
  solo.store.hold()
  const removal = solo.execute(key.id, { type: 'Remove', data: {} }, { commandId: `${removeIdPrefix}1` })
  const addition = solo.add('b', 1)
  const events = [{ type: 'Added', version: 1, data: '{"by":1}' }]
  const append = {
    partition,
    aggregate: key,
    expectedSequence: 1,
    commandId: 'x',
    timeMs: 1,
    metadata: '{}',
    events,
  }
  const codes: string[] = []
  const refusals = [
    solo.host.append(partition, [append]).then(([answer]) => codes.push(answer.error.code)),
    codeOf(solo.execute('b', { type: 'AddTooMuch', data: {} })).then(code => codes.push(code)),
  ]
  await new Promise(resolve => setImmediate(resolve))
  t.same(codes, [])
  solo.store.release()
  await Promise.all([removal, addition, ...refusals])
  t.same(codes.sort(), ['AGGREGATE_ENDED', 'MESSAGE_TOO_LARGE'])
})
