// Events that were decided elsewhere, on the leader: the expected sequence is kept, an id counts once, commands go on from them.
import t from 'tap'
import type { Append } from '../../src/store/append.ts'
import { createMemoryStore } from '../../src/store/memory/memory-store.ts'
import { noCipher } from '../../src/store/subject-cipher.ts'
import { eventually } from '../support/eventually.ts'
import { counterAggregate, holdable, partition, startSingleHost } from './single-host.ts'

const given = (
  id: string,
  expectedSequence: number,
  commandId: string,
  more: Partial<Append> = {},
): Append => ({
  partition,
  aggregate: { type: 'counter', id },
  expectedSequence,
  commandId,
  timeMs: 1_700_000_000_123,
  metadata: '{"user":"ann"}',
  events: [{ type: 'Added', version: 1, data: '{"by":2}' }],
  ...more,
})

t.test('appends stand in the log as they were given, and commands go on from them', async t => {
  const solo = await startSingleHost()
  t.teardown(() => solo.stop())
  const answers = await solo.host.append(partition, [
    given('a', 0, 'x1'),
    given('b', 0, 'x1'),
    given('a', 1, 'x2', { events: [given('a', 0, 'x').events[0], given('a', 0, 'x').events[0]] as never }),
  ])
  t.match(answers, [{ type: 'appended' }, { type: 'appended' }, { type: 'appended' }])
  t.same((await solo.load('a')).state, { total: 6 })
  t.equal((await solo.add('a', 1)).sequence, 4)
  const [first] = await solo.host.loadEvents(
    partition,
    { type: 'counter', id: 'a' },
    { fromSequence: 1, limit: 9 },
  )
  t.match(first, { commandId: 'x1', timeMs: 1_700_000_000_123, metadata: '{"user":"ann"}', data: '{"by":2}' })
})

t.test(
  'a known id is answered with its events, before and after a restart; another sequence is a conflict',
  async t => {
    const store = holdable(createMemoryStore())
    const solo = await startSingleHost({ store })
    await solo.add('a', 5, 'c1')
    const both = await solo.host.append(partition, [
      given('a', 1, 'x1'),
      given('a', 1, 'x1'),
      given('a', 0, 'c1'),
    ])
    t.match(both, [
      { type: 'appended' },
      { type: 'duplicate', events: [{ commandId: 'x1', sequence: 2 }] },
      { type: 'duplicate', events: [{ commandId: 'c1', sequence: 1 }] },
    ])
    await solo.stop()
    const again = await startSingleHost({ store })
    t.teardown(() => again.stop())
    t.match(
      await again.host.append(partition, [
        given('a', 7, 'x1'),
        given('a', 1, 'x9'),
        given('a', 3, 'x9'),
        given('a', 2, 'x3'),
      ]),
      [
        { type: 'duplicate', events: [{ commandId: 'x1' }] },
        { type: 'conflict', sequence: 2 },
        { type: 'conflict', sequence: 2 },
        { type: 'appended' },
      ],
    )
    t.match(await again.execute('a', { type: 'Add', data: { by: 1 } }, { commandId: 'x3' }), {
      replayed: true,
      sequence: 3,
    })
  },
)

t.test('a conflict is not said before what it speaks of is durable', async t => {
  const solo = await startSingleHost()
  t.teardown(() => {
    solo.store.release()
    return solo.stop()
  })
  solo.store.hold()
  const first = solo.host.append(partition, [given('a', 0, 'x1')])
  let isAnswered = false
  const second = solo.host.append(partition, [given('a', 0, 'x2')]).then(answers => {
    isAnswered = true
    return answers
  })
  await new Promise(resolve => setTimeout(resolve, 60))
  t.notOk(isAnswered)
  solo.store.release()
  t.match(await first, [{ type: 'appended' }])
  t.match(await second, [{ type: 'conflict', sequence: 1 }])
})

t.test(
  'types whose code is not loaded have an order, too; what loaded code cannot apply is refused with all behind it',
  async t => {
    const aggregate = counterAggregate()
    const apply: typeof aggregate.apply = (state, event) => {
      if (event.type === 'Strange') throw new Error('never heard of it')
      return aggregate.apply(state, event)
    }
    const solo = await startSingleHost({ aggregate: { ...aggregate, apply } })
    t.teardown(() => solo.stop())
    const other = { type: 'elsewhere', id: 'a' }
    t.match(
      await solo.host.append(partition, [
        given('', 0, 'x1', { aggregate: other }),
        given('', 0, 'x2', { aggregate: other }),
        given('', 1, 'x3', { aggregate: other }),
      ]),
      [{ type: 'appended' }, { type: 'conflict', sequence: 1 }, { type: 'appended' }],
    )
    t.equal((await solo.host.loadEvents(partition, other, { fromSequence: 1, limit: 9 })).length, 2)
    const end = { fromSequence: 3, limit: 9 }
    t.same(await solo.host.loadEvents(partition, other, end), [], 'and nothing follows its end')
    await t.rejects(solo.host.loadEvents(partition, { type: 'other', id: 'a' }, end), {
      code: 'UNKNOWN_AGGREGATE_TYPE',
    })
    const strange = { events: [{ type: 'Strange', version: 1, data: '{}' }] }
    t.match(
      await solo.host.append(partition, [
        given('a', 0, 'x1', strange),
        given('a', 1, 'x2'),
        given('b', 0, 'x1'),
      ]),
      [
        { type: 'failed', error: { code: 'AGGREGATE_FAILED' } },
        { type: 'failed', error: { code: 'AGGREGATE_FAILED' } },
        { type: 'appended' },
      ],
    )
    t.equal((await solo.load('a')).sequence, 0)
  },
)

t.test('types whose code is not loaded may have any version, and are written on after a restart', async t => {
  const store = holdable(createMemoryStore())
  const newer = {
    aggregate: { type: 'elsewhere', id: 'a' },
    events: [{ type: 'Moved', version: 7, data: '{}' }],
  }
  const solo = await startSingleHost({ store })
  t.match(await solo.host.append(partition, [given('', 0, 'x1', newer)]), [{ type: 'appended' }])
  await solo.stop()
  const again = await startSingleHost({ store })
  t.teardown(() => again.stop())
  t.match(await again.host.append(partition, [given('', 1, 'x2', newer)]), [{ type: 'appended' }])
})

t.test(
  'past the bound appends are refused one by one, and none overtakes another of its aggregate',
  async t => {
    const solo = await startSingleHost({ pendingMax: 2 })
    t.teardown(() => {
      solo.store.release()
      return solo.stop()
    })
    solo.store.hold()
    const answers = solo.host.append(partition, [
      given('a', 0, 'x1'),
      given('a', 1, 'x2'),
      given('a', 2, 'x3'),
    ])
    solo.store.release()
    t.match(await answers, [
      { type: 'appended' },
      { type: 'appended' },
      { type: 'failed', error: { code: 'OVERLOADED' } },
    ])
  },
)

t.test('an append that waited for its keys longer than the leadership lasted is not proposed', async t => {
  let keys = Promise.resolve()
  const solo = await startSingleHost({
    aggregate: { ...counterAggregate(), subject: () => 'ann' },
    cipher: { ...noCipher, prepare: () => keys, seal: (_partition, record) => ({ record, keys: [] }) },
  })
  t.teardown(() => solo.stop())
  const { host, engine } = solo
  const { promise, resolve } = Promise.withResolvers<void>()
  keys = promise
  const late = host.append(partition, [given('a', 0, 'late')])
  const term = engine.status(partition)?.term ?? 0
  const from = engine.id.replace('solo', 'other') as typeof engine.id
  engine
    .group(partition)
    ?.step({ type: 'heartbeat', from, to: engine.id, term: term + 1, commit: 0, readRound: 0 })
  engine.touch(partition)
  await eventually(() => {
    const status = engine.status(partition)
    return status !== undefined && status.term > term + 1 && status.canServe
  }, 'it leads again')
  keys = Promise.resolve()
  t.match(await host.append(partition, [given('a', 0, 'first')]), [{ type: 'appended' }])
  resolve()
  t.match(await late, [{ type: 'failed', error: { code: 'NOT_LEADER' } }])
  t.equal((await solo.add('a', 1)).sequence, 2)
  t.same(solo.failures, [])
})
