// When the concurrent cursor defers a lane, and what may happen during each of its reads and writes.
import t from 'tap'
import { forgottenEventType } from '../../../src/core/aggregate/system-types.ts'
import { parkedMax } from '../../../src/readers/dead-letters/parked-events.ts'
import { createDeferredList } from '../../../src/readers/reactions/concurrent/deferred-list.ts'
import { Postponed } from '../../../src/readers/reactions/concurrent/lane-turn.ts'
import { withAdvice } from '../../../src/readers/reactions/lane/call-errors.ts'
import { all, entryOf, scriptedCursor } from './scripted-cursor.ts'
import { scriptedSteps, watch } from './scripted-steps.ts'

const activity = { reaction: { isActivity: true } }
const firstPage = { pages: 1, commands: 5, startedMs: 0 }
const retryInAMinute = withAdvice(new Error('busy'), { afterMs: 60_000 })
const parkedOthers = length => Array.from({ length }, (_, at) => entryOf(`other-${at}`, { state: 'parked' }))

/** Commits the events, and holds the call for a1. */
async function hanging(events, options) {
  const world = await scriptedCursor(options).start()
  world.hold('a1')
  await world.commit(events)
  return world
}

/** A new leader whose checkpoint has passed the history, with a1 on the list. */
const resumed = (history, options) =>
  scriptedCursor({ history, position: history.split(' ').length, list: [entryOf('a')], ...options })

t.test(
  'a call is deferred after ten seconds, and its lane leaves the list when it has caught up',
  async t => {
    const world = await hanging('a a- a')
    await world.after(9999)
    t.same([world.list, await world.cursor.parked()], [[], []])
    await world.after(251)
    t.same([world.listed(), world.position, world.timers.size], [['a1 retrying'], 3, 0])
    t.match(await world.cursor.parked(), [{ state: 'retrying', message: /its call is slow/ }])
    t.match(world.cursor.status(), { state: 'running', parked: 0, calls: { running: 1, deferred: 1 } })
    await world.commit('a a-')
    world.hold('a3', 'a4')
    await world.release('a1')
    t.same(world.listed(), ['a3 retrying'])
    await world.release('a3')
    t.match(await world.cursor.parked(), [{ event: 'order/a/4' }])
    await world.release('a4')
    await world.commit('a')
    t.same([world.calls(), world.list, world.count('write')], ['a1 a3 a4 a6', [], 3])
    t.same(world.cursor.status().calls, { running: 0, waiting: 0, deferred: 0 })
  },
)

for (const [what, commits, afterMs, options] of [
  ['blocks reading', ['a!', 'b'], 1000],
  ['blocks reading with a backlog', ['a '.repeat(15), 'a!', 'b'], 250],
  ['has a backlog that blocks nothing', ['a '.repeat(16)], 10_000],
  ['fills the window while nothing is left to read', ['a!'], 10_000],
  ['blocks reading while all slots are busy', ['a', 'c!', 'b'], 10_000, { concurrency: 1 }],
])
  t.test(`a lane that ${what} is deferred after ${afterMs} ms`, async t => {
    const world = await hanging(commits[0], options)
    for (const events of commits.slice(1)) await world.commit(events)
    await world.after(afterMs - 1)
    t.same(world.list, [])
    await world.after(1)
    t.same(world.listed(), ['a1 retrying'])
    t.equal(world.count('b1'), afterMs < 10_000 ? 1 : 0)
  })

t.test('after a crash, an event is not redelivered behind a later one of its aggregate', async t => {
  const before = await scriptedCursor().start()
  before.hold('a2')
  await before.commit('a a a')
  await before.after(10_251)
  const { list } = before
  t.same(before.listed(), ['a2 retrying'])
  /** The next leader finds the list, but no checkpoint. */
  async function callsAfterCrash(reaction) {
    const world = scriptedCursor({ history: 'a a a', list, reaction })
    world.hold('a2')
    await world.start()
    await world.release('a2')
    return world.calls()
  }
  t.equal(await callsAfterCrash({}), 'a2 a3')
  t.match(
    await callsAfterCrash({ key: 'handler/mail@2' }),
    'a1',
    'another version has not seen the first event',
  )
})

t.test('a slow read does not make a lane count as blocking', async t => {
  const world = await hanging('a')
  world.hold('read')
  await world.commit('b- '.repeat(201))
  await world.after(2000)
  t.same(world.list, [])
})

t.test('a paused backlog stays in the window, and is not polled', async t => {
  const world = await hanging('a '.repeat(20))
  await world.setPaused(true)
  await world.release('a1')
  await world.commit('a!')
  await world.commit('b')
  await world.after(250)
  t.same([world.list, world.timers.size], [[], 0])
})

t.test('a failing event is deferred even if it is paused meanwhile', async t => {
  const world = await hanging('a')
  world.fail('a1')
  await world.setPaused(true)
  await world.release('a1')
  await world.after(9999)
  t.same(world.list, [])
  await world.after(1)
  t.same(world.listed(), ['a1 retrying'])
})

t.test('the time of a call counts from the end of its wait for a slot', async t => {
  const world = await hanging('a b', { concurrency: 1 })
  world.hold('b1')
  await world.after(12_000)
  t.same(world.cursor.status().calls, { running: 1, waiting: 1, deferred: 1 })
  await world.release('a1')
  await world.after(9999)
  t.same(world.list, [])
  await world.after(1)
  t.same(world.listed(), ['b1 retrying'])
})

t.test('reading continues as soon as an event leaves the full window', async t => {
  const world = scriptedCursor({ history: 'a a' })
  world.hold('a1', 'a2')
  for (const row of world.rows) row.data = 'x'.repeat(1024 * 1024)
  await world.start()
  await world.commit('b')
  t.equal(world.count('b1'), 0)
  await world.release('a1')
  t.equal(world.count('b1'), 1)
})

t.test('a call that ends while its entry is written is neither repeated nor overtaken', async t => {
  const world = await hanging('a a')
  world.hold('write')
  await world.after(11_000)
  await world.release('a1')
  await world.commit('a')
  t.same([world.calls(), world.position], ['a1', 0])
  await world.release('write')
  t.same([world.calls(), world.position, world.list], ['a1 a2 a3', 3, []])
})

t.test('a retry waits for the entry that is being written', async t => {
  const world = await hanging('a')
  world.hold('write')
  world.fail('a1', retryInAMinute)
  await world.release('a1')
  world.repair('a1')
  await world.after(60_000)
  t.equal(world.calls(), 'a1')
  await world.release('write')
  t.same([world.calls(), world.list], ['a1 a1', []])
})

t.test('a lane whose entry was never written does not count as deferred', async t => {
  const world = await hanging('a')
  world.fail('write')
  await world.after(10_699)
  t.same([world.count('write'), world.logged], [3, []])
  await world.after(1)
  t.match(world.logged, [/write failed/])
  world.abort()
  await world.release('a1')
  t.same([world.position, await world.cursor.parked(), world.timers.size], [0, [], 0])
})

t.test('a draining cursor defers nothing', async t => {
  const world = await hanging('a', { onError: 'park' })
  world.fail('a1')
  void world.drain()
  await world.release('a1')
  t.same([world.list, world.position, world.timers.size], [[], 0, 0])
})

for (const [what, request, stored] of [
  ['park', cursor => cursor.urge('park', all), { state: 'parked' }],
  ['drop', cursor => cursor.handleParked('drop', all, 'order/a/1'), { isDropped: true }],
])
  t.test(`a request to ${what} during the write of the entry is stored before it is answered`, async t => {
    const world = await hanging('a', activity)
    world.hold('write', 'drop a1')
    world.fail('a1', retryInAMinute)
    await world.release('a1')
    const answer = watch(request(world.cursor))
    await world.after()
    const first = world.release('write')
    world.hold('write')
    await first
    t.equal(answer.result, 'pending')
    await world.release('write')
    t.equal(answer.result, 1)
    t.match(world.list, [stored])
  })

t.test('an event that arrives during the last read of a deferred lane is not lost', async t => {
  const world = await hanging('a')
  await world.after(10_000)
  world.hold('refill')
  await world.release('a1')
  await world.commit('a')
  await world.release('refill')
  t.same([world.calls(), world.list], ['a1 a2', []])
})

t.test('a deferred lane does not run ahead of the reader', async t => {
  const world = resumed('a a', { position: 1 })
  world.hold('read')
  await world.start()
  await world.release('read')
  t.equal(world.calls(), 'a1 a2')
})

t.test('a deferred lane leaves turns to other work while it skips unwanted events', async t => {
  const world = resumed(`${'a- '.repeat(100)}a`)
  const reads = new Promise(resolve => world.clock.soon(() => resolve(world.count('refill'))))
  await world.start()
  t.same([await reads, world.calls()], [1, 'a101'])
})

t.test('a deferred lane continues at its unfinished part of a split event', async t => {
  const entry = entryOf('a', { event: 'order/a/1#2', next: { sequence: 1, part: 2 } })
  const world = resumed('a a', { list: [entry] })
  for (const row of world.rows) Object.assign(row, { sequence: 1, part: row.index })
  await world.start()
  t.same([world.calls(), world.list], ['a1', []])
})

t.test('in a backfill, only a resumed lane performs events that were not missed', async t => {
  const init = { fill: { through: 3, isMissed: ({ index }) => index !== 2 } }
  const deferred = await hanging('a a', { init })
  await deferred.after(10_000)
  deferred.hold('read')
  await deferred.commit(`a ${'b- '.repeat(200)}`)
  await deferred.release('a1')
  await deferred.release('read')
  t.equal(deferred.calls(), 'a1 a3')
  const world = resumed('a a a', { position: 0, init })
  world.hold('read')
  await world.start()
  t.equal(world.calls(), 'a1 a2 a3')
})

t.test('a redelivered event does not replace the entry of a later one', async t => {
  const world = await hanging('a a', { list: [entryOf('a', { sequence: 2, state: 'parked' })] })
  await world.after(11_000)
  t.same([world.listed(), world.position], [['a2 parked'], 0])
  await world.release('a1')
  t.same([world.calls(), world.position, world.cursor.status().parked], ['a1', 2, 1])
})

t.test('a failed read of a deferred lane is retried once per second, until the cursor ends', async t => {
  const world = resumed('a')
  world.fail('refill')
  await world.start()
  await world.after(2999)
  t.equal(world.count('refill'), 3)
  world.hold('refill')
  await world.after(1)
  world.fail('refill', new Error('closed'))
  world.abort()
  await world.release('refill')
  const { lastError, waits } = world.cursor.status()
  t.same([lastError.message, waits, world.timers.size], ['refill failed', {}, 0])
})

t.test('a deferred lane stores a chosen delay, but no ordinary backoff', async t => {
  const world = resumed('a')
  world.fail('a1')
  await world.start()
  await world.after(599)
  t.same([world.calls(), world.count('write')], ['a1 a1', 0])
  t.match(await world.cursor.parked(), [{ attempts: 3, message: 'a1 failed' }])
  world.fail('a1', retryInAMinute)
  await world.after(1)
  t.match(world.list, [{ dueMs: world.clock.wallTime() + 60_000 }])
})

t.test('a new leader loads the list once, and keeps to the stored delays', async t => {
  const world = resumed('a b')
  const dueMs = world.clock.wallTime() + 5000
  world.list = [entryOf('a', { dueMs }), entryOf('b', { dueMs, state: 'parked' })]
  await Promise.all([world.cursor.parked(), world.start()])
  await world.after(4999)
  t.same([world.steps, world.cursor.status().state], [['load'], 'retrying'])
  await world.after(1)
  t.same([world.calls(), world.cursor.status().state, world.timers.size], ['a1', 'running', 0])
})

t.test('a deferred lane reads its events again after a pause', async t => {
  const world = resumed('a a')
  world.hold('a1')
  await world.start()
  await world.setPaused(true)
  await world.release('a1')
  world.rows[1].type = forgottenEventType
  await world.setPaused(false)
  t.same([world.calls(), world.list], ['a1', []])
})

for (const [how, start] of [
  ['is deferred by its failure', () => scriptedCursor({ history: 'a', ...activity })],
  ['was deferred before', () => resumed('a', activity)],
])
  t.test(`an event that ${how} and then erased is parked until it is dropped`, async t => {
    const world = start()
    world.fail('a1', retryInAMinute)
    await world.start()
    world.rows[0].type = forgottenEventType
    await world.after(60_000)
    t.match(world.list, [{ state: 'parked', message: /its subject was forgotten/ }])
    await world.cursor.handleParked('drop', all)
    await world.after()
    t.same([world.calls(), world.list], ['a1', []])
  })

for (const [what, erased, history, reaction] of [
  ['was never attempted', 1, 'a a', {}],
  ['is still wanted', 0, 'a', { laneOf: () => 'a' }],
  ['follows an unwanted one', 1, 'a- a', {}],
])
  t.test(`an erased event that ${what} is not parked`, async t => {
    const world = resumed(history, { reaction: { isActivity: true, ...reaction } })
    world.rows[erased].type = forgottenEventType
    await world.start()
    t.same(world.list, [])
  })

t.test('while the list is full, nothing is read, and entries that are being written count', async t => {
  const world = await scriptedCursor({ list: parkedOthers(parkedMax - 1) }).start()
  world.hold('a1', 'b1')
  await world.commit('a b')
  await world.after(10_000)
  await world.commit('c')
  t.same([world.list.length, world.calls()], [parkedMax, 'a1 b1'])
  t.match(world.cursor.status(), { waitsFor: 'retry-list', waits: { 'retry-list': 0 } })
  await world.release('a1')
  await world.after(999)
  t.equal(world.calls(), 'a1 b1', 'a full list is checked once per second')
  world.hold('write')
  await world.after(1)
  t.same([world.calls(), world.cursor.status().waitsFor], ['a1 b1 c1', undefined])
})

for (const [blocker, waitsFor] of [
  ['refused-list', 'refused-list'],
  ['giving-up', undefined],
])
  t.test(`the status reports a lane that is blocked by ${blocker}`, async t => {
    const world = await hanging('a')
    world.fail('a1', new Postponed('not yet', { waitsFor: blocker }))
    await world.release('a1')
    const status = world.cursor.status()
    t.same([status.state, status.waitsFor, status.waits], ['retrying', waitsFor, { [blocker]: 1 }])
  })

t.test('a fan-out is shown at once, and stored when it is paused', async t => {
  const world = await hanging('a')
  t.same(world.cursor.status().fanOuts, [])
  world.contexts.a1.turn.report(firstPage)
  await world.after(250)
  t.same(world.list, [])
  t.match(await world.cursor.parked(), [{ message: /its fan-out is in progress/ }])
  t.match(world.cursor.status().fanOuts, [{ event: 'order/a/1', pages: 1, commands: 5 }])
  await world.setPaused(true)
  await world.after(250)
  t.same(world.listed(), ['a1 retrying'])
})

const unfailed = (options, entry) =>
  resumed('a a', { list: [entryOf('a', { attempts: 0, ...entry })], ...options })
const situations = {
  async slow(options) {
    const world = unfailed(options)
    world.hold('a1')
    return await world.start()
  },
  async 'a fan-out'(options) {
    const world = await hanging('a', options)
    world.contexts.a1.turn.report(firstPage)
    world.fail('a1')
    await world.release('a1')
    return world
  },
  async 'resumed during a pause'(options) {
    const world = unfailed(options)
    await world.setPaused(true)
    return await world.start()
  },
  async 'behind a resumed one'(options) {
    const world = await situations.slow(options)
    await world.setPaused(true)
    await world.release('a1')
    return world
  },
  async 'between two reads'(options) {
    const world = await hanging('a', options)
    await world.after(10_000)
    world.hold('refill')
    await world.release('a1')
    return world
  },
  async failing(options) {
    const world = resumed('a', options)
    world.fail('a1')
    return await world.start()
  },
  parked: options => unfailed(options, { state: 'parked' }).start(),
}
const requests = ['retry', 'retry order/a/1', 'drop', 'drop order/a', 'drop order/a/1']

for (const [situation, isActivity, expected] of [
  ['slow', false, []],
  ['slow', true, ['drop order/a/1']],
  ['a fan-out', true, ['drop order/a', 'drop order/a/1']],
  ['resumed during a pause', false, []],
  ['resumed during a pause', true, ['drop order/a', 'drop order/a/1']],
  ['behind a resumed one', true, []],
  ['between two reads', true, []],
  ['failing', false, requests],
  ['parked', false, requests],
])
  t.test(
    `the requests that apply if ${isActivity ? 'an activity' : 'a handler'}'s event is ${situation}`,
    async t => {
      const applied = []
      for (const request of requests) {
        const { cursor } = await situations[situation]({ reaction: { isActivity } })
        const [action, named] = request.split(' ')
        if ((await cursor.handleParked(action, all, named)) > 0) applied.push(request)
      }
      t.same(applied, expected)
    },
  )

t.test('during a pause, a dropped event is given up, and the entry moves to the next one', async t => {
  const world = await situations['resumed during a pause'](activity)
  await world.cursor.handleParked('drop', all, 'order/a/1')
  await world.after()
  await world.cursor.handleParked('drop', all, 'order/a/2')
  await world.after()
  t.same([world.calls(), world.list], ['drop a1 drop a2', []])
  t.ok(world.contexts.a1.halt.aborted, 'calls stay halted')
})

t.test('a call that fails after a drop is given up at once, but a failure to give up backs off', async t => {
  const world = await hanging('a', activity)
  await world.cursor.handleParked('drop', all, 'order/a/1')
  world.fail('a1')
  world.fail('drop a1')
  await world.release('a1')
  t.equal(world.calls(), 'a1 drop a1')
})

t.test('a lane that ends while a request for it is stored does not run again', async t => {
  const world = resumed('a')
  world.hold('a1', 'a2', 'write')
  await world.start()
  void world.cursor.handleParked('retry', all)
  await world.after()
  await world.release('a1')
  await world.commit('a')
  await world.release('write')
  t.equal(world.calls(), 'a1 a2')
})

for (const [what, happen, result] of [
  ['its event finishes', world => world.release('a1'), 1],
  ['two seconds pass', world => world.after(1750), 'UNAVAILABLE'],
  ['the cursor drains', world => void world.drain(), 'NOT_LEADER'],
  ['its event finishes in a drain', world => Promise.all([world.drain(), world.release('a1')]), 1],
  ['the leadership ends', world => world.abort(), 'NOT_LEADER'],
])
  t.test(`a drop that cannot be stored is answered when ${what}`, async t => {
    const world = await hanging('a', { list: parkedOthers(parkedMax), ...activity })
    const answer = watch(world.cursor.handleParked('drop', () => false, 'order/a/1'))
    await world.after()
    t.equal(answer.result, 'pending')
    await happen(world)
    await world.after(world.contexts.a1.signal.aborted ? 0 : 250)
    t.equal(answer.result, result)
  })

t.test('a deferred lane can be parked once, and is not counted as a failing event too', async t => {
  const world = await situations.failing()
  const { cursor } = world
  t.same([cursor.failing(), await cursor.urge('retry', all)], [[], 0])
  t.same([await cursor.urge('park', all), await cursor.urge('park', all)], [1, 0])
  t.same([world.listed(), world.timers.size], [['a1 parked'], 0])
})

for (const [actions, listed] of [
  [['park'], ['a1 parked']],
  [['park', 'retry'], []],
])
  t.test(`a request to ${actions.join(' and then ')} takes effect when the running call fails`, async t => {
    const world = await hanging('a')
    world.fail('a1')
    await world.release('a1')
    world.hold('a1')
    await world.after(100)
    for (const action of actions) await world.cursor.urge(action, all)
    t.same(world.list, [])
    await world.release('a1')
    t.same(world.listed(), listed)
  })

t.test('a test clock skips neither the moment at which a lane is deferred, nor the write', async t => {
  const sleepers = new Set()
  let skippedMs = 0
  function register(sleeper) {
    sleepers.add(sleeper)
    return () => sleepers.delete(sleeper)
  }
  const world = await hanging('a b', { concurrency: 1, skips: { register, totalMs: () => skippedMs } })
  const [sleeper] = sleepers
  for (const dueInMs of [1000, 9000]) {
    t.same([sleeper.isBusy(), sleeper.dueInMs()], [false, dueInMs])
    skippedMs += dueInMs
    sleeper.wake()
  }
  t.ok(sleeper.isBusy())
  await world.after()
  t.same([sleeper.isBusy(), world.listed()], [false, ['a1 retrying']])
  void world.drain()
  sleeper.wake()
  t.equal(world.timers.size, 0)
  world.abort()
  t.equal(sleepers.size, 0)
})

t.test('a slot that is granted just before a pause is given back', async t => {
  const world = await scriptedCursor({ concurrency: 1 }).start()
  await Promise.all([world.commit('a'), world.setPaused(true)])
  t.equal(world.calls(), '')
  await world.setPaused(false)
  t.equal(world.calls(), 'a1')
})

t.test('a dropped event does not wait for a slot', async t => {
  const world = await hanging('a b', { concurrency: 1, ...activity })
  await world.cursor.handleParked('drop', () => false, 'order/b/1')
  await world.after()
  t.equal(world.calls(), 'a1 drop b1')
})

t.test('an event can be dropped before its first attempt, and a new leader keeps a drop', async t => {
  const world = resumed('a', { list: [entryOf('a', { isDropped: true })], ...activity })
  await world.setPaused(true)
  await world.commit('b')
  await world.cursor.handleParked('drop', () => false, 'order/b/1')
  await world.after()
  t.equal(world.calls(), 'drop a1 drop b1')
})

t.test('an event that keeps failing is deferred ten seconds after its first attempt', async t => {
  const world = await hanging('a')
  world.fail('a1')
  await world.release('a1')
  await world.after(10_000)
  t.same(world.listed(), ['a1 retrying'])
})

t.test('a postponed event uses up no attempt, and is parked only on request', async t => {
  const world = await hanging('a', { onError: 'skip' })
  world.fail('a1', new Postponed('planned', { delayMs: 500, waitsFor: 'giving-up' }))
  await world.release('a1')
  t.hasStrict(world.cursor.status(), { lastError: null, failedAttempts: 0, waits: { 'giving-up': 1 } })
  world.fail('a1', new Postponed('no leader'))
  await world.after(500)
  t.same([world.calls(), world.cursor.status().lastError.stack], ['a1 a1', null])
  world.hold('a1')
  await world.after(100)
  await world.cursor.urge('park', all)
  await world.release('a1')
  t.match(world.list, [{ state: 'parked', attempts: 0 }])
  t.equal(world.list[0].dueMs, undefined)
})

t.test("a failure has the reaction's blocker, and a backoff that ends when it must give up", async t => {
  const world = await hanging('a', { reaction: { blockerOf: () => 'version' } })
  world.contexts.a1.turn.retryBy(world.clock.wallTime() + 30)
  world.fail('a1', Object.assign(new Error('from a library'), { delayMs: 5000 }))
  await world.release('a1')
  await world.after(30)
  t.same([world.calls(), world.cursor.status().waits], ['a1 a1', { version: 1 }])
})

t.test('changes to the list are written in batches of 100, each with its own command id', async t => {
  const written = new Map()
  const execute = async (_partition, { commandId, command: { data } }) =>
    written.set(commandId, [data.set.length, data.gone.length])
  const list = createDeferredList({
    environment: { ...scriptedSteps(), execute },
    listId: { owner: 'handler/mail', partition: 1 },
    term: 1,
    signal: new AbortController().signal,
  })
  for (const entry of parkedOthers(101)) void list.save(entry.aggregate, entry)
  await list.save(entryOf('a').aggregate, null)
  t.equal([...written.values()].join(' '), '100,0 1,1')
})
