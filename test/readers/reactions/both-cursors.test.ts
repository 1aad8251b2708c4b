// How both kinds of cursors stop, pace themselves, and behave while a read or a call is in progress.
import t from 'tap'
import { silentLog } from '../../../src/core/log.ts'
import { createConcurrentCursor } from '../../../src/readers/reactions/concurrent/concurrent-cursor.ts'
import { Halted } from '../../../src/readers/reactions/concurrent/lane-turn.ts'
import { createCursor } from '../../../src/readers/reactions/cursor/cursor.ts'
import { all, entryOf, scriptedCursor } from './scripted-cursor.ts'
import { watch } from './scripted-steps.ts'

function test(claim, body) {
  for (const create of [createCursor, createConcurrentCursor])
    t.test(`${create.name}: ${claim}`, t => body(t, options => scriptedCursor({ create, ...options })))
}

test('a cursor that has caught up takes deliveries without a read, and keeps no timer', async (t, setUp) => {
  const world = await setUp().start()
  await world.commit('a b- a')
  await world.commit('b-')
  await world.after(250)
  t.same([world.steps, world.position, world.timers.size], [['load', 'a1', 'a2'], 4, 0])
})

test('each event is counted once, as performed or as passed', async (t, setUp) => {
  const sum = { performed: 0, passed: 0 }
  function onProgress(_position, { performed, passed }) {
    sum.performed += performed
    sum.passed += passed
  }
  await setUp({
    history: 'a b c- b',
    list: [entryOf('a', { state: 'parked' })],
    init: { onProgress },
  }).start()
  t.same(sum, { performed: 2, passed: 2 })
})

for (const step of ['load', 'read'])
  test(`a failed ${step} is reported, and retried once per second`, async (t, setUp) => {
    const world = setUp({ history: 'a' })
    world.fail(step)
    await world.start()
    await world.after(2999)
    t.equal(world.count(step), 3)
    t.match(world.cursor.status().lastError, { message: `${step} failed` })
    world.repair(step)
    await world.after(1)
    t.equal(world.calls(), 'a1')
  })

test('a delivery does not overtake a parked event while the list is not loaded', async (t, setUp) => {
  const world = setUp({ history: 'a', position: 1, list: [entryOf('a', { state: 'parked' })] })
  await world.commit('a b')
  t.same([world.calls(), world.position], ['b1', 3])
})

test('an operator can list and retry parked events before the first read', async (t, setUp) => {
  const options = { history: 'a a', position: 2, list: [entryOf('a', { state: 'parked' })] }
  t.match(await setUp(options).cursor.parked(), [{ event: 'order/a/1', state: 'parked', message: 'down' }])
  const world = setUp(options)
  t.equal(await world.cursor.handleParked('retry', () => false), 0)
  t.equal(await world.cursor.handleParked('retry', all), 1)
  await world.after()
  t.same([world.calls(), world.list], ['a1 a2', []])
})

test('a new version retries what the previous one has parked', async (t, setUp) => {
  const list = [entryOf('a', { state: 'parked' })]
  const world = await setUp({ history: 'a', position: 1, list, init: { isNew: true } }).start()
  t.same([world.calls(), world.list], ['a1', []])
})

test('nothing is read while the read window is full', async (t, setUp) => {
  const world = await setUp().start()
  world.hold('a1')
  await world.commit('a!')
  await world.commit('b')
  t.same(world.steps, ['load', 'a1'])
  await world.release('a1')
  t.same([world.calls(), world.position], ['a1 b1', 2])
})

test('a backlog that is awaited goes before other readers', async (t, setUp) => {
  const urgencies = new Set()
  const budget = { nextPage: async urgency => void urgencies.add(urgency) }
  const world = setUp({ history: 'a- '.repeat(400), environment: { budget } })
  world.cursor.awaitedThrough(400)
  await world.start()
  t.same([...urgencies], ['awaited'])
})

test('commits during an outage do not multiply the retries of a read', async (t, setUp) => {
  const world = setUp()
  world.fail('read')
  for (const events of ['a', 'b', 'c']) {
    await world.commit(events)
    await world.after(100)
  }
  await world.after(5000)
  t.equal(world.count('read'), 3 + 5)
})

for (const end of ['abort', 'drain']) {
  for (const when of ['before', 'after'])
    test(`a read that fails ${when} the ${end} leaves no timer`, async (t, setUp) => {
      const world = setUp({ history: 'a' })
      world.fail('read')
      if (when === 'after') world.hold('read')
      await world.start()
      void world[end]()
      await world.release('read')
      t.same([world.timers.size, world.logged.length], [0, when === 'after' ? 0 : 1])
    })

  test(`after ${end}, no timer is left and nothing is read or called`, async (t, setUp) => {
    const world = await setUp().start()
    world.fail('a1')
    world.fail('b1')
    world.hold('b1')
    await world.commit('a b')
    void world[end]()
    t.ok(world.contexts.b1.halt.aborted)
    await world.release('b1')
    await world.setPaused(false)
    await world.commit('c')
    t.same([world.steps, world.timers.size], [['load', 'a1', 'b1'], 0])
  })

  test(`after ${end}, neither a delivery nor a read in progress moves the position`, async (t, setUp) => {
    const world = setUp({ history: 'a-' })
    world.hold('read')
    await world.start()
    void world[end]()
    await world.release('read')
    world.cursor.receive({ afterIndex: 0, throughIndex: 1, events: [] })
    t.equal(world.cursor.position(), 0)
  })

  test(`after ${end}, a cursor that never started does not load its list`, async (t, setUp) => {
    const world = setUp({ history: 'a' })
    void world[end]()
    await world.start()
    t.same(world.steps, [])
  })
}

test('the outcome of a call that outlasts the leadership is ignored', async (t, setUp) => {
  const world = await setUp({ onError: 'park' }).start()
  world.hold('a1', 'b1')
  world.fail('b1')
  await world.commit('a b')
  world.abort()
  await world.release('a1')
  await world.release('b1')
  t.same([world.position, world.logged, world.list], [0, [], []])
})

test('a drain waits for all running calls, records them, and starts no other', async (t, setUp) => {
  const world = await setUp().start()
  world.hold('a1', 'b1')
  await world.commit('a b a')
  const drain = watch(world.drain())
  await world.release('a1')
  t.equal(drain.result, 'pending')
  await world.release('b1')
  t.strictSame([drain.result, world.calls(), world.position], [undefined, 'a1 b1', 2])
  t.equal(world.cursor.status().state, 'running')
})

test('a drain waits until a parked event is stored', async (t, setUp) => {
  const world = await setUp({ onError: 'park' }).start()
  world.fail('a1')
  world.hold('write')
  await world.commit('a a')
  const drain = watch(world.drain())
  await world.after()
  t.same([drain.result, world.position], ['pending', 0])
  await world.release('write')
  t.strictSame([drain.result, world.listed(), world.position], [undefined, ['a1 parked'], 2])
})

for (const order of ['a1 b1 drain drain', 'a1 drain b1', 'drain a1 drain'])
  test(`stops and drains may follow each other in any order: ${order}`, async (t, setUp) => {
    const world = await setUp({ onError: 'stop' }).start()
    world.hold('a1', 'b1')
    world.fail('a1')
    world.fail('b1')
    await world.commit('a b')
    for (const step of order.split(' ')) {
      if (step === 'drain') void world.drain()
      else await world.release(step)
      await world.commit('c')
      t.equal(world.timers.size, 0)
    }
    t.same([world.cursor.status().state, world.calls(), world.position], ['stopped', 'a1 b1', 0])
  })

test('a stopped cursor continues when an operator retries its event, and stops if that fails', async (t, setUp) => {
  const world = await setUp({ onError: 'stop' }).start()
  world.fail('a1')
  await world.commit('a')
  await world.commit('a b')
  async function retry(isChosen = all) {
    await world.cursor.urge('retry', isChosen)
    await world.after(1000)
    return [world.cursor.status().state, world.count('a1')]
  }
  t.same(await retry(() => false), ['stopped', 1])
  t.same(await retry(), ['stopped', 2])
  world.repair('a1')
  t.same(await retry(), ['running', 3])
  t.same([world.count('a2'), world.count('b1'), world.position], [1, 1, 3])
})

test('a skipped event is logged, and its lane continues', async (t, setUp) => {
  const world = await setUp({ onError: 'skip' }).start()
  world.fail('a1')
  await world.commit('a a')
  t.same([world.calls(), world.position], ['a1 a2', 2])
  t.match(world.logged, [/a1 failed \(scripted-steps\.ts:\d+\); skipped/])
})

test('a pause halts the running call, and a resume continues after it', async (t, setUp) => {
  const world = await setUp().start()
  world.hold('a1')
  await world.commit('a a')
  await world.setPaused(false)
  t.notOk(world.contexts.a1.halt.aborted)
  await world.setPaused(true)
  t.ok(world.contexts.a1.halt.aborted)
  await world.release('a1')
  t.same([world.calls(), world.cursor.status().waits], ['a1', { paused: 1 }])
  await world.setPaused(false)
  t.same([world.calls(), world.contexts.a2.halt.aborted], ['a1 a2', false])
})

test('the next event waits for the checkpoint', async (t, setUp) => {
  const world = await setUp({ init: { whenRoom: () => world.step('checkpoint') } }).start()
  world.hold('checkpoint')
  await world.commit('a a')
  t.same([world.calls(), world.cursor.status().waits], ['a1', { checkpoint: 1 }])
  await world.release('checkpoint')
  t.equal(world.calls(), 'a1 a2')
})

test('a backfill performs only the missed events of its range, and marks them as late', async (t, setUp) => {
  const fill = { through: 2, isMissed: ({ index }) => index === 1 }
  const world = await setUp({ history: 'a a a', init: { fill } }).start()
  t.same([world.calls(), world.contexts.a1.isLate, world.contexts.a3.isLate], ['a1 a3', true, false])
})

test('an operator ends the backoff of the chosen event only, and a new event ends none', async (t, setUp) => {
  const world = await setUp().start()
  world.fail('a1')
  world.fail('b1')
  world.hold('c1')
  await world.commit('a b c')
  await world.commit('b')
  t.match(world.cursor.status(), { state: 'retrying', failedAttempts: 1, parked: 0 })
  t.same(
    world.cursor.failing().map(({ event }) => event),
    ['order/a/1', 'order/b/1'],
  )
  t.equal(await world.cursor.urge('retry', ({ event }) => event === 'order/a/1'), 1)
  await world.after(99)
  t.equal(world.calls(), 'a1 b1 c1 a1')
  await world.after(1)
  t.same([world.calls(), world.list], ['a1 b1 c1 a1 b1', []])
})

test('nothing is read if the leadership ends during the wait for the budget', async (t, setUp) => {
  const budget = { nextPage: async () => world.abort() }
  const world = setUp({ history: 'a- '.repeat(201), environment: { budget } })
  t.same((await world.start()).steps, ['load'])
})

test('a commit is handled once, at whichever moment of a read it arrives', async (t, setUp) => {
  for (let microtasks = 0; microtasks < 12; microtasks += 1) {
    const world = setUp({ history: 'a-' })
    world.hold('read')
    await world.start()
    void world.release('read')
    for (let left = microtasks; left > 0; left -= 1) await undefined
    await world.commit('b')
    t.same([world.calls(), world.position], ['b1', 2])
  }
})

test('a delivery of the range that is being read does not repeat its events', async (t, setUp) => {
  const world = setUp({ history: 'a b' })
  world.hold('read')
  await world.start()
  world.cursor.receive({ afterIndex: 0, throughIndex: 1, events: [{ ...world.rows[0] }] })
  await world.release('read')
  t.same([world.steps, world.logged], [['load', 'read', 'a1', 'b1'], []])
})

test('a call that a pause has halted is no failure, and continues with the resume', async (t, setUp) => {
  const world = setUp({ history: 'a' })
  world.hold('a1')
  world.fail('a1', new Halted())
  await world.start()
  await world.setPaused(true)
  await world.release('a1')
  t.same([world.cursor.status().waits, world.logged], [{ paused: 1 }, []])
  world.repair('a1')
  await world.setPaused(false)
  t.equal(world.position, 1)
})

for (const [onError, message] of [
  ['again', /a1 failed \(scripted-steps\.ts:\d+\); retrying in 100 ms/],
  ['stop', /a1 failed \(scripted-steps\.ts:\d+\); stopped on this partition/],
  ['park', /a1 failed \(scripted-steps\.ts:\d+\); parked: .*mail/],
])
  test(`the verdict ${onError} is logged, and the status has the stack`, async (t, setUp) => {
    const world = setUp({ history: 'a', onError })
    world.fail('a1')
    t.match((await world.start()).logged, [message])
    t.type(world.cursor.status().lastError.stack, 'string')
  })

test('the log has the stack of a final failure, but not of each retry', async (t, setUp) => {
  const hasStack = {}
  for (const onError of ['again', 'stop', 'park']) {
    const write = fields => (hasStack[onError] = 'stack' in fields)
    const world = setUp({
      history: 'a',
      onError,
      environment: { log: { ...silentLog, warn: write, error: write } },
    })
    world.fail('a1')
    await world.start()
  }
  t.strictSame(hasStack, { again: false, stop: true, park: true })
})
