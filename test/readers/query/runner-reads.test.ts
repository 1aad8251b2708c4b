// Where a runner gets its events from, and how many it takes at once.
import t from 'tap'
import { GlynError } from '../../../src/core/errors.ts'
import { HistoryOffloaded } from '../../../src/core/history/history-offloaded.ts'
import { routedCharactersMax } from '../../../src/readers/query/runner-messages.ts'
import { RoutedPages } from '../../../src/readers/query/thread/routed-pages.ts'
import { heads, localLog, openRunner, raise } from './open-runner.ts'

const withLogFile = (t, readPartition, query = {}) =>
  openRunner(t, { query, settings: { localLog }, openReader: async () => ({ readPartition, close() {} }) })

t.test('the host is asked for what the log file lacks, but other errors fail the partition', async t => {
  for (const [readPartition, expected] of [
    [() => raise(new HistoryOffloaded([], undefined)), 'read'],
    [() => raise(new GlynError('KEY_UNAVAILABLE', 'not yet')), 'read'],
    [() => ({ events: [], throughIndex: 0 }), 'read'],
    [() => raise(new Error('I/O error')), 'failed'],
  ]) {
    const { send } = await withLogFile(t, readPartition)
    t.equal((await send(heads({ partition: 1, index: 1, readable: 1 })))[0], expected)
  }
})

t.test('a filtered read of the log file scans at most 100,000 entries', async t => {
  for (const [filter, ends] of [
    [undefined, [150_000]],
    [{ aggregateTypes: ['order'] }, [100_000, 150_000]],
  ]) {
    const read = t.captureFn((_partition, { throughIndex }) => ({ events: [], throughIndex }))
    const { send } = await withLogFile(t, read, { filter })
    await send(heads({ partition: 1, index: 150_000, readable: 150_000 }))
    t.strictSame(
      read.calls.map(({ args }) => [args[1].throughIndex, args[1].filter]),
      ends.map(end => [end, filter]),
    )
  }
})

t.test('a source that returns nothing fails the partition instead of being asked in a loop', async t => {
  const { send, serveRead, reports } = await openRunner(t)
  await send(heads({ partition: 1, index: 1, readable: 0 }))
  t.same(await serveRead(), ['failed', 'idle'])
  t.match(reports('failed'), [{ by: 'source', error: { message: /nothing beyond 0/ } }])
})

t.test('a suspect entry is handled alone, even if the source returns more', async t => {
  const { send, append, source, reports } = await openRunner(t, { settings: { suspects: [[1, 3]] } })
  await send(heads(append(3)))
  await send({
    type: 'events',
    id: reports('read')[0].id,
    events: source.all(),
    throughIndex: 3,
    readable: [[9, 1]],
  })
  t.same(
    reports('begin').map(({ batch }) => batch),
    [1, 2, 3].map(throughIndex => ({ partition: 1, throughIndex, isAlone: true })),
  )
})

t.test('routed events after a gap are not applied with those of another partition', async t => {
  const { send, append, route, seen } = await openRunner(t, { query: { order: 'partition' } })
  append(1, 2)
  t.same([await send(heads(route(1), route(1, 2))), seen.handled], [['progress', 'read'], [1]])
})

t.test(
  'routed events are taken in order and only where they continue, and again if they were not applied',
  async t => {
    const head = (indexes, data = '') => ({
      partition: 1,
      index: indexes.at(-1),
      routed: { afterIndex: indexes[0] - 1, events: indexes.map(index => ({ index, data, metadata: '' })) },
    })
    const large = 'x'.repeat(2 * routedCharactersMax + 1)
    for (const [name, added, afterIndexes, expected] of [
      ['continued', [head([1]), head([2, 3])], [0, 1, 3, 1], [[1, 2], [2, 3], undefined, undefined]],
      ['after a gap', [head([1]), head([3])], [0, 2], [undefined, [3]]],
      ['partly read', [head([1, 2])], [1], [[2]]],
      ['wholly read', [head([1, 2])], [2], [undefined]],
      ['dropped by the host', [head([1]), { partition: 1, index: 2 }], [0], [undefined]],
      ['one large page', [head([1], large)], [0], [[1]]],
      ['too large to collect', [head([1]), head([2], large)], [0], [undefined]],
    ]) {
      const pages = new RoutedPages()
      for (const one of added) pages.add([one], undefined)
      t.strictSame(
        afterIndexes.map(after => pages.take(1, after, 2)?.events.map(({ index }) => index)),
        expected,
        name,
      )
    }
  },
)

t.test(
  'turns of the global order share a transaction up to a limit, and come again if they were not handled',
  async t => {
    const reaches = Array.from({ length: 300 }, (_, index) => [2, index + 1])
    for (const [name, { settings, failsAt }, count] of [
      ['turns', {}, 256],
      ['events', { settings: { batchEventsMax: 3 } }, 3],
      ['a suspect entry', { settings: { suspects: [[2, 1]] } }, 1],
      ['a failed entry', { failsAt: 3 }, 2],
    ]) {
      const failing = new Set([failsAt])
      const handle = (_id, [{ position }]) => failing.delete(position.index) && raise(new Error('once'))
      const { send, route, reports, serveRead } = await openRunner(t, {
        query: { order: 'cluster', handle },
        settings,
      })
      // Without events, only the number of turns limits a transaction.
      const head =
        name === 'turns' ? { ...route(300, 2), routed: { afterIndex: 0, events: [] } } : route(300, 2)
      await send(heads({ partition: 1, index: 1, readable: 0, routed: { afterIndex: 0, events: [] } }, head))
      const events = [{ index: 1, data: JSON.stringify({ reaches }) }]
      await send({ type: 'events', id: reports('read-cuts')[0].id, events, throughIndex: 1 })
      await send({ type: 'retry', partition: 2 })
      if (failsAt !== undefined) await serveRead()
      const reached = reports('progress').flatMap(({ partition, index }) => (partition === 2 ? index : []))
      t.same([reached[0], reached.at(-1)], [count, 300], name)
    }
  },
)

t.test(
  'the global order waits for the first cut, after a failure, and for entries that have not arrived',
  async t => {
    const { send, source, route, serveRead, reports } = await openRunner(t, { query: { order: 'cluster' } })
    const reply = message => send({ id: reports('read-cuts').at(-1).id, ...message })
    t.same(await send(heads({ partition: 1, index: 0, readable: 0 }, route(1, 2))), ['idle'])
    await send(heads({ partition: 1, index: source.appendNoop(1), readable: 0 }))
    t.same(await reply({ type: 'read-failed', error: { message: 'no replica' } }), ['failed', 'idle'])
    t.same(await send(heads()), ['idle'])
    await send({ type: 'retry', partition: 1 })
    const events = [{ index: 1, data: '{"reaches":[[2,2]]}' }]
    t.same(await reply({ type: 'events', events, throughIndex: 1 }), ['idle'])
    await send(heads(route(1, 2)))
    await serveRead()
    t.same(
      reports('idle').map(({ isEarly }) => isEarly),
      [true, true, true, true, undefined],
    )
  },
)

t.test('events that are routed while they are being read are handled once', async t => {
  const { send, route, serveRead, seen } = await openRunner(t)
  const head = route(2)
  await send(heads({ ...head, routed: undefined }))
  await send(heads(head))
  t.same(await serveRead(), ['progress', 'idle'])
  t.same(seen.handled, [1, 2])
})

t.test('unwanted entries after the routed events need no batch of their own', async t => {
  const { send, route, reports } = await openRunner(t)
  await send(heads({ ...route(1), index: 9 }))
  t.match(reports('progress'), [{ index: 9 }])
})
