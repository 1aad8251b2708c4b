// A runner receives the messages of its host at awkward moments: while it opens, reads, applies a batch or answers.
import Sqlite from 'better-sqlite3'
import t, { type Test } from 'tap'
import { decodeJson } from '../../../src/core/json.ts'
import { normalizeQuery } from '../../../src/readers/query/define-query.ts'
import { queryLimits } from '../../../src/readers/query/query-limits.ts'
import { startQueryRunner } from '../../../src/readers/query/thread/start-query-runner.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'
import { createMemorySource } from './memory-source.ts'

const localLog = { path: 'glyn.db', readerModule: 'reader' }
const close = { type: 'close', isUrgent: false }

/** Opens a runner whose host is the test. `query` is a function query, or fields of a definition. */
async function openRunner(t: Test, { query = {}, settings = {}, openReader } = {}) {
  const clock = createManualClock()
  const source = createMemorySource(null, clock)
  const seen = { reports: [], handled: [], databases: [], isClosed: false, workedMs: 0, yields: 0 }
  const handle = (_id, events) => void seen.handled.push(...events.map(({ position }) => position.index))
  const definition = { name: 'counts', handle, answer: { count: () => seen.handled.length }, ...query }
  let receive: (message: unknown) => void
  startQueryRunner({
    port: {
      post: report => seen.reports.push(report),
      onMessage(listener) {
        receive = listener
      },
      close() {
        seen.isClosed = true
      },
    },
    load: async () => normalizeQuery(typeof query === 'function' ? query : definition),
    soon(action) {
      seen.yields += 1
      clock.soon(action)
    },
    after: clock.after,
    now: () => clock.now() + seen.workedMs,
    wallTime: clock.wallTime,
    buildLimits: { openMs: 200, logPages: 2000 },
    connect() {
      seen.databases.push(new Sqlite(':memory:'))
      return seen.databases.at(-1)
    },
    openReader,
  })
  t.teardown(() => receive({ type: 'close', isUrgent: true }))

  /** Returns the types of the reports that the messages cause, without those of the calls into the query. */
  const send = async (...messages) => {
    const before = seen.reports.length
    for (const message of messages) receive(message)
    await clock.advance(0)
    return seen.reports.slice(before).flatMap(({ type }) => (type === 'begin' || type === 'end' ? [] : type))
  }
  const reports = (wanted: string) => seen.reports.filter(({ type }) => type === wanted)
  /** Appends entries, and returns the new head. */
  const append = (count: number, partition = 1) => {
    for (let done = 0; done < count; done += 1)
      source.append(partition, { id: `a-${partition}`, events: [['Added', {}]] })
    return { partition, index: source.heads().get(partition), readable: 0 }
  }
  await send()
  await send({
    type: 'open',
    ...queryLimits,
    path: 'counts.db',
    nextPath: null,
    contentHash: 'hash',
    linkedHash: '',
    history: 'test',
    parkedAlongside: null,
    localLog: null,
    resting: [],
    suspects: [],
    cacheBytes: 1 << 20,
    ...settings,
  })
  return {
    clock,
    source,
    seen,
    send,
    reports,
    append,
    /** Like `append`, but the head carries its events. */
    route(count: number, partition = 1) {
      const head = append(count, partition)
      const events = source
        .all()
        .filter(event => event.partition === partition)
        .slice(-count)
      return { ...head, routed: { afterIndex: head.index - count, events } }
    },
    /** Answers the last read, and sends these messages right behind the answer. */
    async serveRead(...messages) {
      const read = reports('read').at(-1)
      return await send(
        { type: 'events', id: read.id, ...(await source.read(read.partition, read)) },
        ...messages,
      )
    },
  }
}

const heads = (...changed) => ({ type: 'heads', heads: changed })
const ask = (question: string, fields = {}) => ({
  type: 'ask',
  id: 1,
  kind: 'question',
  question,
  parameters: '{}',
  ...fields,
})
const watch = (questions: string[], limits = {}) => {
  const slice = { budgetMs: 10, bytesMax: 100, questions: questions.map(one => [one, '{}', '']), ...limits }
  return ask('', { kind: 'watch', parameters: JSON.stringify(slice) })
}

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

t.test('a hold is confirmed after the batch in progress, and no other batch starts', async t => {
  const { send, append, serveRead } = await openRunner(t)
  await send(heads(append(1), append(1, 2)))
  t.same(await send({ type: 'hold' }), [])
  t.same(await serveRead(), ['progress', 'held'])
  t.same(await send(heads(append(1)), ask('count')), ['answer'])
  t.same(await send({ type: 'hold' }), ['held'])
  t.same(await send({ type: 'release' }, { type: 'hold' }), ['held'])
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
  const { send, append, serveRead, reports, seen } = await openRunner(t)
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

for (const [when, settings, transactions] of [
  ['normally', {}, 1],
  ['if they exceed the size of a batch', { batchEventsMax: 4 }, 2],
  ['while tracing is on', { isTracing: true }, 3],
  ['after a crash', { suspects: [[9, 1]] }, 3],
  ['if one of them has crashed the thread', { suspects: [[2, 2]] }, 4],
] as const)
  t.test(`the events of three partitions take ${transactions} transactions ${when}`, async t => {
    const { send, route, reports, seen } = await openRunner(t, { settings })
    await send(heads(route(2, 1), route(2, 2), route(2, 3)))
    t.same(
      [reports('begin').length, reports('end').length, seen.handled.length],
      [transactions, transactions, 6],
    )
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
    const { send, append, serveRead, seen } = await openRunner(t, { query })
    await send(heads(append(1)))
    t.ok((await send(request)).includes('opened'))
    t.same([await serveRead(), await serveRead(), seen.handled], [['read'], ['progress', 'idle'], [1]])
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

/** Routes one entry for each of these aggregates. */
function routeEach(source, ids: string[]) {
  for (const id of ids) source.append(1, { id, events: [['Added', {}]] })
  return { partition: 1, index: ids.length, readable: 0, routed: { afterIndex: 0, events: source.all() } }
}

t.test('a transaction takes no further aggregate or partition once its time is used up', async t => {
  for (const ids of [
    ['a', 'b'],
    ['a', 'b', 'c'],
  ]) {
    const handle = () => {
      seen.workedMs += 30
    }
    const { send, route, source, seen, reports } = await openRunner(t, { query: { handle } })
    await send(heads(routeEach(source, ids), route(1, 2)))
    t.same(
      reports('progress').map(({ partition, index }) => `${partition}:${index}`),
      ['1:2'],
    )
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
  t.same([checkpoints, reports('progress')[0].index], [[0, 0, 2, 2, 4, 4, 6], 7])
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
  for (const [count, expected] of [
    [1, ['progress', 'idle']],
    [4000, ['read']],
  ]) {
    const { send, route } = await openRunner(t)
    await send({ type: 'hold' }, heads(route(1)), heads(route(count)))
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
