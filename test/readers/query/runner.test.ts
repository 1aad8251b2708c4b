// A runner receives the messages of its host at awkward moments: while it opens, reads, applies a batch or answers.

import { hash } from 'node:crypto'
import t from 'tap'
import { GlynError } from '../../../src/core/errors.ts'
import { decodeJson } from '../../../src/core/json/json.ts'
import { routedEventsMax } from '../../../src/readers/query/runner-messages.ts'
import { ask, close, heads, localLog, openRunner, raise, routeEach, watch } from './open-runner.ts'

const inTurn = { query: { order: 'partition' } }

t.test('messages that arrive during a read start no second batch', async t => {
  const { send, append, serveRead, seen } = await openRunner(t)
  t.same(await send(heads(append(2))), ['read'])
  t.same(await send({ type: 'release' }, { type: 'retry', partition: 1 }, heads()), [])
  t.same(
    [await serveRead(), seen.handled],
    [
      ['progress', 'idle'],
      [1, 2],
    ],
  )
  t.equal(seen.yields, 0, 'it reports that it is idle in the same turn')
})

t.test('a hold is confirmed after the read in progress, and no batch starts', async t => {
  const { send, append, serveRead } = await openRunner(t, inTurn)
  await send(heads(append(1), append(1, 2)))
  t.same(await send({ type: 'hold' }), [])
  t.same(await serveRead(), ['held'])
  t.same(await send(heads(append(1)), ask('count')), ['answer'])
  t.same(await send({ type: 'hold' }), ['held'])
  t.same(await send({ type: 'release' }, { type: 'hold' }), ['read'])
  t.same(await serveRead(), ['held'])
  t.same(await send({ type: 'release' }), ['read'])
})

t.test('a closed runner handles and reports nothing more', async t => {
  for (const isServed of [false, true]) {
    const { send, append, route, serveRead, seen } = await openRunner(t)
    await send(heads(append(1)))
    t.same(await (isServed ? serveRead(close) : send(close)), [])
    t.same(await send(heads(route(1, 2))), [])
    t.same([seen.handled, seen.isClosed, seen.databases.map(({ open }) => open)], [[], true, [false]])
  }
})

t.test('closing waits for the call of a function query, unless it is urgent', async t => {
  for (const isUrgent of [false, true]) {
    const call = Promise.withResolvers<void>()
    const notify = () => call.promise
    const { send, route, seen } = await openRunner(t, { query: notify })
    await send(heads(route(1)))
    await send({ type: 'close', isUrgent })
    t.equal(seen.isClosed, isUrgent)
    call.resolve()
    t.same([await send(), seen.isClosed, seen.databases.length], [[], true, 1])
  }
})

t.test('the log file is closed with the runner, even if it was still being opened', async t => {
  for (const isLate of [false, true]) {
    const opening = Promise.withResolvers()
    const reader = { close: t.captureFn(() => {}) }
    if (!isLate) opening.resolve(reader)
    const { send, seen } = await openRunner(t, { settings: { localLog }, openReader: () => opening.promise })
    await send(close)
    opening.resolve(reader)
    await send()
    t.same([reader.close.calls.length, seen.databases.length], [1, isLate ? 0 : 1])
  }
})

t.test('a runner that cannot open says why, and does no work', async t => {
  const openReader = () => Promise.reject(new Error('no such file'))
  const { send, route, reports } = await openRunner(t, { settings: { localLog }, openReader })
  t.match(reports('load-failed'), [{ error: { message: /no such file/ } }])
  t.same(await send(heads(route(1)), { type: 'message', id: 1, message: '{}' }), ['message-done'])
  t.match(reports('message-done'), [{ error: { message: /not open/ } }])
})

t.test('a runner that reads the log file looks for messages once per millisecond', async t => {
  const readPartition = (_partition, { afterIndex }) => {
    seen.workedMs += 0.25
    return { events: source.all().slice(afterIndex, afterIndex + 1), throughIndex: afterIndex + 1 }
  }
  const openReader = async () => ({ readPartition, close() {} })
  const { send, append, source, seen, reports } = await openRunner(t, { settings: { localLog }, openReader })
  await send(heads(append(11)))
  // The first entry comes from the host, which reports that the others have reached the log file.
  const events = source.all().slice(0, 1)
  await send({ type: 'events', id: reports('read')[0].id, events, throughIndex: 1, readable: [[1, 11]] })
  t.same([seen.handled.length, seen.yields, reports('read').length], [11, 2, 1])
})

t.test('a failed partition waits for its retry, and its batches then grow from one entry', async t => {
  const { send, append, serveRead, reports, seen } = await openRunner(t, inTurn)
  await send(heads(append(7)))
  const failure = { type: 'read-failed', id: reports('read')[0].id, error: { message: 'no replica' } }
  t.same(await send(failure), ['failed', 'idle'])
  t.match(reports('failed'), [{ by: 'source', error: { message: /cannot read partition 1: no replica/ } }])
  t.same(await send(heads()), ['idle'])
  await send({ type: 'retry', partition: 1 })
  for (let count = 0; count < 3; count += 1) await serveRead()
  t.same([reports('progress').map(({ index }) => index), seen.yields], [[1, 3, 7], 2])
})

t.test('only the entry that failed is parked', async t => {
  const failure = { message: 'broken', stack: null, time: '2024-01-01T00:00:00.000Z', attempts: 3 }
  const { send, route, serveRead, reports, seen } = await openRunner(t, {
    query: { onError: 'park' },
    settings: { resting: [1, 2] },
  })
  t.same(await send(heads(route(2), route(1, 2))), ['idle'])
  await send({ type: 'park', partition: 2, afterIndex: 5, failure })
  t.same(await serveRead(), ['progress', 'idle'])
  await send({ type: 'park', partition: 1, afterIndex: 0, failure })
  await serveRead()
  await serveRead()
  await send(heads(route(1), route(1, 2)))
  t.match(reports('parked'), [
    { counts: { failed: 1, held: 0 }, note: '1:1 of bank_account a-1 is parked after 3 attempts: broken' },
    { counts: { failed: 1, held: 1 } },
    { counts: { failed: 1, held: 2 } },
  ])
  t.same(seen.handled, [1, 2], 'those of the other partition')
})

for (const [when, settings, transactions, merged] of [
  ['normally', {}, 1, 1],
  ['if they exceed the size of a batch', { batchEventsMax: 4 }, 2, 2],
  ['while tracing is on', { isTracing: true }, 1, 1],
  ['after a crash', { suspects: [[9, 1]] }, 3, 6],
  ['if one of them has crashed the thread', { suspects: [[2, 2]] }, 4, 6],
] as const)
  t.test(`the events of three partitions take ${transactions} transactions ${when}`, async t => {
    for (const [order, count] of [
      ['partition', transactions],
      [undefined, merged],
    ]) {
      const { send, route, reports, seen } = await openRunner(t, { query: { order }, settings })
      await send(heads(route(2, 1), route(2, 2), route(2, 3)))
      t.same([reports('begin').length, reports('end').length, seen.handled.length], [count, count, 6])
    }
  })

t.test(
  'a build reports its progress only with a commit, which a question or the deadline forces',
  async t => {
    const { clock, send, append, serveRead, reports } = await openRunner(t, {
      settings: { batchEventsMax: 2 },
    })
    await send(heads(append(10)))
    t.same(
      [await serveRead(), await serveRead(), await serveRead()],
      [['progress', 'read'], ['read'], ['read']],
    )
    t.same(await send(ask('count', { needsComplete: true })), ['progress', 'answer-deferred'])
    await serveRead()
    await clock.advance(200)
    t.same(await serveRead(), ['progress', 'idle'])
    t.same(
      reports('progress').map(({ index }) => index),
      [2, 6, 8, 10],
    )
    for (const [index, reply] of [
      [11, 'answer-deferred'],
      [10, 'answer'],
    ])
      t.same(
        await send({ type: 'complete', positions: [[1, index]] }, ask('count', { needsComplete: true })),
        [reply],
      )
  },
)

t.test('a batch waits for watched questions, but not for others', async t => {
  for (const request of [watch(['slow']), ask('slow')]) {
    const answer = Promise.withResolvers()
    const { send, route, seen } = await openRunner(t, { query: { answer: { slow: () => answer.promise } } })
    await send(request, heads(route(1)))
    t.same(seen.handled, request.kind === 'watch' ? [] : [1])
    answer.resolve(1)
    await send()
    t.same(seen.handled, [1])
  }
})

t.test('a slice of watched questions ends when its time or its size is used up', async t => {
  const slow = () => {
    seen.workedMs += 5
  }
  const { send, seen, reports } = await openRunner(t, {
    query: { answer: { slow, large: () => 'x'.repeat(48), small: () => 1 } },
  })
  for (const question of ['slow', 'large', 'small']) await send(watch([question, question, question]))
  t.same(
    reports('answer').map(({ json }) => decodeJson(json).results.length),
    [2, 2, 3],
  )
})

t.test('the time of overlapping answers counts once, and the time between them not at all', async t => {
  const slow = () => new Promise(resolve => clock.after(30, resolve))
  const { clock, send, reports } = await openRunner(t, { query: { answer: { slow } } })
  for (const waitMs of [10, 100, 100]) {
    await send(ask('slow'))
    await clock.advance(waitMs)
  }
  t.same(
    reports('end').map(({ busyMs }) => busyMs),
    [30, 10, 30],
  )
})

t.test('a batch is read again if its read model was reopened meanwhile', async t => {
  const breakDatabase = db => {
    db.close()
    throw new Error('closed')
  }
  const query = { answer: { breakDatabase }, onMessage: (_message, { db }) => breakDatabase(db) }
  for (const request of [
    ask('breakDatabase'),
    watch(['breakDatabase']),
    { type: 'message', id: 1, message: '{}' },
  ]) {
    const { send, append, serveRead, seen, reports } = await openRunner(t, { query })
    await send(heads(append(1)))
    t.ok((await send(request)).includes('opened'))
    t.same([reports('read').length, await serveRead(), seen.handled], [2, ['progress', 'idle'], [1]])
  }
})

t.test('a message is handled once, even if it fails', async t => {
  const actions = { fine() {}, promise: () => Promise.resolve(), commit: db => db.exec('commit') }
  const onMessage = ({ id }, { db }) => actions[id](db)
  const { send, reports } = await openRunner(t, { query: { onMessage } })
  for (const id of Object.keys(actions)) {
    const message = { type: 'message', id: 1, message: JSON.stringify({ id, publisher: 'a' }) }
    await send(message, message)
  }
  const outcomes = reports('message-done').map(({ isRepeated, error }) => error?.message ?? isRepeated)
  t.match(outcomes, [false, true, /returned a promise/, true, /ended the transaction/, true])
  t.same([outcomes.length, reports('end').length], [6, 6])
})

t.test('a transaction ends once its time is used up, and the next one needs no second read', async t => {
  for (const [ids, expected] of [
    [
      ['a', 'b'],
      [0, 0, 2],
    ],
    [
      ['a', 'b', 'c'],
      [0, 0, 2, 2],
    ],
  ]) {
    const checkpoints = []
    const handle = () => {
      checkpoints.push(seen.databases[0].prepare('select total(position) from glyn_checkpoint').pluck().get())
      seen.workedMs += 30
    }
    const { send, route, source, seen, reports } = await openRunner(t, { query: { handle } })
    await send(heads(routeEach(source, ids), route(1, 2)))
    t.same([checkpoints, reports('read')], [expected, []])
  }
})

t.test('a function query is checkpointed every 10 ms, and its batch ends after 50 ms', async t => {
  const checkpoints = []
  const notify = () => {
    checkpoints.push(seen.databases[0].prepare('select total(position) from glyn_checkpoint').pluck().get())
    seen.workedMs += 8
  }
  const { send, source, seen, reports } = await openRunner(t, { query: notify })
  await send(heads(routeEach(source, [...'abcdefghi'])))
  t.same([checkpoints, reports('progress')[0].index], [[0, 0, 2, 2, 4, 4, 6, 7, 7], 7])
})

t.test('a failed entry is rolled back, and those before it are kept', async t => {
  const init = db => db.exec('create table if not exists seen (entry integer)')
  const handle = (_id, events, { db }) => {
    for (const { position } of events) {
      db.prepare('insert into seen values (?)').run(position.index)
      if (position.index === 3) throw new Error('broken')
    }
  }
  const { send, source, seen, reports } = await openRunner(t, { query: { init, handle } })
  t.same(await send(heads(routeEach(source, [...'aaaab']))), ['progress', 'failed', 'idle'])
  t.same(seen.databases[0].prepare('select entry from seen').pluck().all(), [1, 2])
  t.match(reports('progress'), [{ index: 2, events: 2 }])
})

t.test('a handler that leaves its transaction fails, and makes no progress', async t => {
  for (const [misuse, message] of [
    [() => Promise.reject(new Error('late')), /returned a promise/],
    [db => db.exec('rollback'), /ended the transaction/],
    [db => db.close(), /ended the transaction/],
  ]) {
    const handle = (_id, _events, { db }) => misuse(db)
    const { send, route, reports, seen } = await openRunner(t, { query: { handle } })
    await send(heads(route(2)))
    t.match(reports('failed'), [{ by: 'handler', error: { message } }])
    t.same([reports('progress'), seen.databases.at(-1).open], [[], true])
  }
})

t.test('a held runner collects routed events up to a limit, and reads the log beyond it', async t => {
  for (const [copies, expected] of [
    [1, ['progress', 'idle']],
    [2 * routedEventsMax, ['read']],
  ]) {
    const { send, route } = await openRunner(t)
    const [first, second] = [route(1), route(1)]
    second.routed.events = Array(copies).fill(second.routed.events[0])
    await send({ type: 'hold' }, heads(first), heads(second))
    t.same(await send({ type: 'release' }), expected)
  }
})

t.test('an answer that fails after closing does not reopen the read model', async t => {
  const answer = Promise.withResolvers()
  const { send, seen } = await openRunner(t, { query: { answer: { slow: () => answer.promise } } })
  await send(ask('slow'), close)
  answer.reject(new Error('too late'))
  await send()
  t.equal(seen.databases.length, 1)
})

t.test('a failed partition does not join the transaction of another one', async t => {
  const { send, route, seen } = await openRunner(t, { settings: { resting: [2] } })
  await send(heads(route(1), route(2, 2)))
  t.same(seen.handled, [1])
})

t.test('a handler may return anything but a promise', async t => {
  for (const result of [null, 'text', { changes: 1 }]) {
    const { send, route, reports } = await openRunner(t, {
      query: { handle: () => result, onMessage: () => result },
    })
    t.same(await send(heads(route(1))), ['progress', 'idle'])
    await send({ type: 'message', id: 1, message: '{}' })
    t.equal(reports('message-done')[0].error, null)
  }
})

t.test(
  'a call receives the consecutive events of one aggregate, and trailing empty entries are passed',
  async t => {
    const calls = []
    const handle = (id, events) => void calls.push(`${events[0].aggregate.type}/${id} ${events.length}`)
    for (const query of [{ handle }, handle]) {
      const { send, source, serveRead, reports } = await openRunner(t, { query })
      for (const [type, id] of ['xa', 'xa', 'ya', 'yb'])
        source.append(1, { type, id, events: [['Added', {}]] })
      await send(heads({ partition: 1, index: source.appendNoop(1), readable: 0 }))
      await serveRead()
      t.same(calls.splice(0), ['x/a 2', 'y/a 1', 'y/b 1'])
      t.match(reports('progress'), [{ index: 5, events: 4, timeMs: source.all()[3].timeMs }])
    }
  },
)

t.test('with tracing on, progress names up to 32 distinct traces of the handled events', async t => {
  const many = Array.from({ length: 40 }, (_, index) => `trace-${index}`)
  const handle = (_id, events) =>
    events.some(({ metadata }) => metadata.traceparent === 'bad') && raise(new Error('broken'))
  for (const [isTracing, parents, expected] of [
    [true, ['a', undefined, 'a', 'b', 'bad'], ['a', 'b']],
    [true, many, many.slice(0, 32)],
    [true, [undefined], undefined],
    [false, ['a'], undefined],
  ]) {
    const { send, route, reports } = await openRunner(t, { query: { handle }, settings: { isTracing } })
    const head = route(parents.length)
    for (const [index, traceparent] of parents.entries())
      head.routed.events[index].metadata = JSON.stringify({ traceparent })
    await send(heads(head))
    t.strictSame(reports('progress')[0].traces?.traceparents, expected)
  }
})

t.test('the host learns which answers ran and which are to blame', async t => {
  const answer = {
    fine: () => 1,
    broken: () => raise(new Error('bug')),
    refusing: () => raise(new GlynError('ENTITY_NOT_FOUND', 'no such row')),
  }
  const { send, reports, seen } = await openRunner(t, { query: { answer } })
  const unchanged = ['fine', '{}', hash('sha256', '1', 'base64')]
  for (const [request, question, calls] of [
    [ask('fine'), 'fine', ['fine ok']],
    [ask('broken'), 'broken', ['broken failed']],
    [ask('refusing'), 'refusing', []],
    [watch([], { questions: [unchanged] }), 'fine', ['fine ok']],
    [watch(['unknown']), undefined, []],
    [watch(['fine', 'fine'], { budgetMs: 0 }), undefined, ['fine ok']],
    [watch(['broken', 'refusing', 'fine']), undefined, ['broken failed', 'fine ok']],
  ]) {
    await send(request)
    const reported = seen.reports.at(-1).calls.map(([name, error]) => `${name} ${error ? 'failed' : 'ok'}`)
    t.same([reports('begin').at(-1).question, reported], [question, calls])
  }
  t.equal(reports('end').length, 7)
  t.match(reports('answer-failed'), [
    { error: { code: 'QUERY_FAILED', message: /counts: broken threw: .*bug/ } },
    { error: { code: 'ENTITY_NOT_FOUND' } },
  ])
})

t.test('the ids of the last 10,000 messages are remembered', async t => {
  const { send, reports } = await openRunner(t, { query: { onMessage() {} } })
  const messages = [...Array(10_001).keys(), 1, 0].map(id => ({
    type: 'message',
    id,
    message: `{"id":${id}}`,
  }))
  await send(...messages)
  t.match(reports('message-done').slice(-2), [{ isRepeated: true }, { isRepeated: false }])
})

t.test(
  'a batch in the global order waits for a watch, and is dropped by a close, that arrives while it is gathered',
  async t => {
    for (const [message, handled] of [
      [watch(['slow']), [1]],
      [close, []],
    ]) {
      const answer = Promise.withResolvers()
      const query = { order: 'cluster', answer: { slow: () => answer.promise } }
      const { send, route, source, serveRead, reports, seen } = await openRunner(t, { query })
      await send(heads({ partition: 1, index: source.appendNoop(1), readable: 0 }, route(2, 2)))
      const events = [{ index: 1, data: '{"reaches":[[2,1]]}' }]
      await send({ type: 'events', id: reports('read-cuts')[0].id, events, throughIndex: 1 })
      await serveRead(message)
      t.same(seen.handled, [])
      answer.resolve(1)
      await send()
      t.same([seen.handled, seen.databases.length], [handled, 1])
    }
  },
)
