// How the parts around the cursors limit their work, and what they leave behind when they end.
import { getEventListeners } from 'node:events'
import t from 'tap'
import { ownIdPrefix, userIdPrefix } from '../../../src/core/aggregate/system-types.ts'
import { Halted, readmit } from '../../../src/readers/reactions/concurrent/lane-turn.ts'
import { createBacklogCommands } from '../../../src/readers/reactions/cursor/backlog-commands.ts'
import { createCallGate } from '../../../src/readers/reactions/lane/call-gate.ts'
import { createPartitionRoutes } from '../../../src/readers/reactions/partition/partition-routes.ts'
import { sharePages } from '../../../src/readers/reactions/partition/share-pages.ts'
import { scriptedSteps, watch } from './scripted-steps.ts'

function stubRouter(routedIndex = 0) {
  const readers = new Set()
  return {
    readers,
    endOf: () => ({ throughIndex: routedIndex }),
    subscribe(reader) {
      readers.add(reader)
      return { close: () => readers.delete(reader), skip: () => routedIndex }
    },
    deliver(delivery) {
      for (const reader of readers) reader.deliver({ partition: 1, events: [], ...delivery })
    },
  }
}

function backlog() {
  const script = scriptedSteps()
  const router = stubRouter()
  const commands = createBacklogCommands(script.clock, router)
  const admitted = []
  async function request(rows) {
    for (let row = 0; row < rows; row += 1)
      void commands.admit('background').then(leave => admitted.push(leave))
    await script.after()
  }
  return { ...script, router, admitted, request }
}

for (const [commandId, rows] of [
  ['c-1', 8],
  [`${userIdPrefix}c-1`, 8],
  [`${ownIdPrefix}out/1`, 256],
])
  t.test(`after the command ${commandId}, ${rows} rows of a backlog run at once`, async t => {
    const { router, admitted, request, after } = backlog()
    await request(1)
    await after(100)
    router.deliver({ events: [{ commandId }] })
    await request(300)
    t.same([admitted.length - 1, router.readers.size], [rows, 1])
  })

t.test('a row frees its slot once, and clients are watched only during a backlog', async t => {
  const { router, admitted, request, after, timers } = backlog()
  await request(10)
  admitted[0]()
  admitted[0]()
  await after()
  t.same([admitted.length, timers.size], [9, 8])
  await after(2050)
  router.deliver({})
  t.equal(router.readers.size, 0)
  await request(10)
  router.deliver({})
  t.same([admitted.length, router.readers.size], [18, 1])
})

t.test('an unfiltered page is shared until the end of the turn', async t => {
  const { clock, after } = scriptedSteps()
  let reads = 0
  const shared = sharePages({ readPartition: () => ++reads }, clock)
  const read = range => shared.readPartition(1, { afterIndex: 0, throughIndex: 9, limit: 5, ...range })
  t.same([read(), read({ filter: {} }), read(), read({ limit: 6 })], [1, 2, 1, 3])
  await after()
  t.equal(read({ limit: 6 }), 4)
})

function routed(routedIndex) {
  const { clock, after } = scriptedSteps()
  const router = stubRouter(routedIndex)
  const leadership = new AbortController()
  const { signal } = leadership
  let commitIndex = 1
  const routes = createPartitionRoutes({
    router,
    clock,
    partition: 1,
    commitIndex: () => commitIndex,
    signal,
  })
  const woken = []
  const subscribe = () => routes.subscribe({ deliver: ({ throughIndex }) => woken.push(throughIndex) })
  async function commit(...indexes) {
    for (commitIndex of indexes) {
      routes.committed()
      await after()
    }
  }
  return { router, leadership, woken, subscribe, commit, route: subscribe() }
}

t.test('a reader whose events were routed early is woken until they are committed', async t => {
  const { router, route, woken, commit } = routed(3)
  t.same([route.dueIndex(), route.skip(0)], [1, 1])
  await commit(2, 3, 4)
  t.same(woken.splice(0), [2, 3])
  router.deliver({ afterIndex: 3, throughIndex: 6 })
  await commit(7, 8)
  t.same(woken, [4, 6])
})

t.test('after the leadership, no route stays open and no reader is woken', async t => {
  const { router, leadership, woken, subscribe, commit } = routed(3)
  leadership.abort()
  subscribe()
  await commit(3)
  t.same([woken, router.readers.size], [[], 0])
})

function gated(limits) {
  const script = scriptedSteps()
  const halt = new AbortController()
  const gate = createCallGate({
    clock: script.clock,
    concurrency: () => limits.concurrency ?? Infinity,
    perSecond: () => limits.perSecond ?? Infinity,
  })
  const enter = request => watch(gate.enter(halt.signal, { isRetry: false, ...request }))
  return { ...script, gate, halt, enter }
}

t.test('a halt dismisses the calls that wait, and leaves no timer', async t => {
  const { clock, halt, enter, after, timers } = gated({ perSecond: 0.01 })
  const [, ...waiting] = [enter(), enter(), enter({ deadlineMs: clock.wallTime() + 5000 })]
  t.equal(getEventListeners(halt.signal, 'abort').length, 1, 'the calls share one listener')
  halt.abort()
  await after()
  t.strictSame([...waiting.map(({ result }) => result), timers.size], [undefined, undefined, 0])
})

t.test('a waiting call notices a larger share of the rate within a second', async t => {
  const limits = { perSecond: 0.01 }
  const { gate, enter, after } = gated(limits)
  const [, second] = [enter(), enter()]
  t.equal(gate.limitReached(), 'rate-limit')
  limits.perSecond = 10
  await after(1000)
  t.type(second.result, 'function')
})

t.test('calls leave the middle of the queue at their deadlines, or at once if they are halted', async t => {
  const { clock, gate, enter, after, timers } = gated({ concurrency: 1 })
  enter()
  const waiting = [undefined, 1000, 2000].map(ms => enter({ deadlineMs: ms && clock.wallTime() + ms }))
  waiting.push(watch(gate.enter(AbortSignal.abort(), { isRetry: false })))
  for (const [ms, left] of [
    [1000, 3],
    [1, 2],
    [1000, 1],
  ]) {
    await after(ms)
    t.equal(waiting.filter(({ result }) => result === 'pending').length, left)
  }
  t.same([gate.limitReached(), timers.size], ['concurrency', 0])
})

t.test('a call that is repeated after a crash keeps its slot, unless it is dropped or halted', async t => {
  const { gate, halt, enter, after } = gated({ concurrency: 1 })
  const [first, second] = [enter({ isRetry: true }), enter()]
  await readmit(gate, halt.signal, undefined)
  t.type(await readmit(gate, halt.signal, { isDropped: () => true }).catch(error => error), Halted)
  t.type(await readmit(gate, AbortSignal.abort(), undefined).catch(error => error), Halted)
  t.equal(second.result, 'pending')
  first.result()
  await after()
  t.type(second.result, 'function')
})

t.test('calls start at the rate, and retries and first attempts take turns', async t => {
  const { clock, gate, halt, after } = gated({ perSecond: 10 })
  const started = []
  const note = name => () => started.push(`${name} ${clock.now()}`)
  for (const name of ['first', 'first', 'first', 'first', 'first', 'retry'])
    void gate.enter(halt.signal, { isRetry: name === 'retry' }).then(note(name))
  void readmit(gate, halt.signal, undefined).then(note('repeat'))
  void readmit(gate, halt.signal, undefined).then(note('repeat'))
  await after(1000)
  t.equal(
    started.join(', '),
    'first 0, repeat 100, first 200, repeat 300, first 400, retry 500, first 600, first 700',
  )
})

t.test('an expired call takes no slot, and an admitted one leaves no timer for its deadline', async t => {
  const { clock, enter, after, timers } = gated({ concurrency: 1 })
  const calls = [-1, 5000].map(ms => enter({ deadlineMs: clock.wallTime() + ms }))
  await after()
  t.same([...calls.map(({ result }) => typeof result), timers.size], ['undefined', 'function', 0])
})

t.test('a committed delivery reaches its reader with its events, and wakes it only once', async t => {
  const { clock, after } = scriptedSteps()
  const router = stubRouter()
  const { signal } = new AbortController()
  const routes = createPartitionRoutes({ router, clock, partition: 1, commitIndex: () => 1, signal })
  const received = []
  routes.subscribe({ deliver: ({ events }) => received.push(events) })
  router.deliver({ afterIndex: 0, throughIndex: 1, events: ['event'] })
  routes.committed()
  await after()
  t.same(received, [['event']])
})
