// How the ordered cursor schedules its lanes, parks events, and delivers those that an operator has released.
import t from 'tap'
import { parkedMax } from '../../../src/readers/dead-letters/parked-events.ts'
import { createCursor } from '../../../src/readers/reactions/cursor/cursor.ts'
import { all, entryOf, scriptedCursor } from './scripted-cursor.ts'
import { watch } from './scripted-steps.ts'

const ordered = options => scriptedCursor({ create: createCursor, ...options })
const released = (history, options) =>
  ordered({ history, position: history.split(' ').length, list: [entryOf('a')], ...options })

t.test('one slot keeps the log order, and with several the lanes take turns', async t => {
  t.equal((await ordered({ history: 'a a b c a b', concurrency: 1 }).start()).calls(), 'a1 a2 b1 c1 a3 b2')
  const world = ordered({ history: 'a b c b', concurrency: 2 })
  world.hold('a1')
  t.equal((await world.start()).calls(), 'a1 b1 c1 b2')
})

t.test('an event whose lane is unknown blocks only the later events of its aggregate', async t => {
  const laneOf = ({ index }) => (index <= 2 ? undefined : 'instance')
  const world = ordered({ history: 'a b a b c', reaction: { laneOf } })
  world.hold('a1', 'b1')
  t.equal((await world.start()).calls(), 'a1 b1 c1')
})

t.test('a held cursor neither reads, releases nor performs anything', async t => {
  let isHeld = false
  const list = [entryOf('a', { state: 'parked' })]
  const world = await released('a', { list, reaction: { isHeld: () => isHeld } }).start()
  world.hold('b1')
  await world.commit('b b')
  isHeld = true
  await world.release('b1')
  await world.commit('c')
  await world.cursor.handleParked('retry', all)
  await world.after()
  t.same([world.steps, world.cursor.status().waits], [['load', 'b1', 'write'], { version: 1 }])
})

t.test('a call waits for the rate limit', async t => {
  const reaction = { whenAllowed: () => world.step('limit'), limitReached: () => 'rate-limit' }
  const world = ordered({ history: 'a a', reaction })
  world.hold('limit', 'a1')
  await world.start()
  t.same([world.count('limit'), world.cursor.status().waits], [1, { 'rate-limit': 1 }])
  await world.release('limit')
  t.same(world.cursor.status().waits, { call: 1 })
  await world.setPaused(true)
  await world.release('a1')
  t.equal(world.count('limit'), 1, 'a paused reaction uses none of it')
})

t.test('a system event does not wait for the global order', async t => {
  const world = ordered({ history: 'a', environment: { whenReached: () => new Promise(() => {}) } })
  world.rows[0].aggregateType = 'glyn.process'
  t.equal((await world.start()).calls(), 'a1')
})

t.test('a row of a backlog frees its slot in any case, and needs none if it keeps pace', async t => {
  const backlogCommands = { admit: () => world.step('admit').then(() => () => world.steps.push('leave')) }
  const history = `a! a ${'b- '.repeat(200)}`
  const world = ordered({ history, environment: { backlogCommands }, reaction: { sendsCommands: true } })
  world.hold('admit')
  await world.start()
  await world.setPaused(true)
  await world.release('admit')
  await world.commit('c-')
  await world.setPaused(false)
  t.equal(world.steps.filter(step => step !== 'read').join(' '), 'load admit leave a1 admit a2 leave')
})

t.test('a request to park applies to the running attempt, and a request to retry parks nothing', async t => {
  const world = ordered({ history: 'a' })
  world.fail('a1')
  await world.start()
  world.hold('a1')
  await world.cursor.urge('retry', all)
  t.notOk(world.contexts.a1.isParkRequested)
  await world.cursor.urge('park', all)
  await world.release('a1')
  t.same([world.calls(), world.listed()], ['a1 a1', ['a1 parked']])
})

t.test('an event stops counting as failing when it succeeds', async t => {
  const world = ordered({ history: 'a a', init: { whenRoom: () => new Promise(() => {}) } })
  world.fail('a1')
  await world.start()
  world.repair('a1')
  await world.after(100)
  t.same([world.cursor.status().state, world.cursor.failing()], ['running', []])
})

t.test('a parked event takes only its own aggregate out of a shared lane', async t => {
  const world = ordered({ history: 'a b a b', onError: 'park', reaction: { laneOf: () => '' } })
  world.fail('a1')
  await world.start()
  t.same([world.calls(), world.position], ['a1 b1 b2', 4])
})

const fullList = Array.from({ length: parkedMax }, (_, at) => entryOf(`other-${at}`, { state: 'parked' }))
for (const [why, options, message] of [
  ['there is no list', { init: { parked: undefined } }, /a1 failed/],
  ['the list is full', { list: fullList }, /which is the limit/],
  ['the reaction refuses', { reaction: { onPark: () => Promise.reject(new Error('refused')) } }, /refused/],
])
  t.test(`an event is retried instead of parked if ${why}`, async t => {
    const world = ordered({ history: 'a', onError: 'park', ...options })
    world.fail('a1')
    await world.start()
    await world.after(100)
    t.same([world.calls(), world.position], ['a1 a1', 0])
    t.match(world.cursor.status().lastError, { message })
  })

t.test('a request includes the event that is being parked', async t => {
  const world = ordered({ history: 'a', onError: 'park' })
  world.fail('a1')
  world.hold('write')
  await world.start()
  const dropped = watch(world.cursor.handleParked('drop', all))
  await world.after()
  await world.release('write')
  t.same([dropped.result, world.list], [1, []])
})

t.test('a released event that fails is parked again, even on a full list', async t => {
  const world = released('a', { list: [entryOf('a', { attempts: 5 }), ...fullList.slice(1)] })
  world.fail('a1')
  await world.start()
  t.match(world.list.at(-1), { event: 'order/a/1', state: 'parked', attempts: 6 })
})

t.test('released aggregates run one at a time, and the running one cannot be dropped', async t => {
  const reaction = { onReleased: ({ index }) => world.step(`released ${index}`) }
  const world = released('a a b b', { list: [entryOf('a'), entryOf('b')], reaction })
  world.hold('a1')
  await world.start()
  await world.commit(`c ${'d- '.repeat(200)}`)
  t.equal(await world.cursor.handleParked('drop', all), 1)
  await world.release('a1')
  t.same([world.calls(), world.list, world.logged], ['a1 c1 released 1 a2 b2', [], []])
})

t.test('released events count as performed, although the position has passed them', async t => {
  const reports = []
  const onProgress = (position, { performed }) => reports.push([position, performed])
  await released('a', { init: { onProgress } }).start()
  t.same(reports, [[1, 1]])
})

t.test('an event that arrives while its aggregate leaves the list is not lost', async t => {
  const world = released('a-')
  world.hold('write')
  await world.start()
  await world.commit('a')
  await world.release('write')
  t.same([world.calls(), world.list], ['a2', []])
})

t.test('a backlog that timers wait for does not yield between its rows', async t => {
  const environment = { budget: { async nextPage() {} } }
  const world = ordered({ history: `a a ${'b- '.repeat(200)}`, environment, reaction: { isAwaited: true } })
  const calls = new Promise(resolve => world.clock.soon(() => resolve(world.calls())))
  await world.start()
  t.equal(await calls, 'a1 a2')
})

t.test('a reaction that continues during a stop of writes backs off after a failure', async t => {
  const environment = { writeStageOf: () => 'sealed' }
  let attempts = 0
  const perform = () => (++attempts < 5 ? Promise.reject(new Error('the archive is down')) : undefined)
  await ordered({ history: 'a', environment, reaction: { perform }, init: { pausedBy: undefined } }).start()
  t.equal(attempts, 1)
})
