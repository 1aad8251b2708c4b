// Which files share a thread, when they move, and who is blamed for a failure.
import t from 'tap'
import { GlynError } from '../../../src/core/errors.ts'
import { poolLimits } from '../../../src/plugin/sharing/pool-limits.ts'
import { createFakePool } from './fake-pool.ts'

const { trialMs, trialsMax, reviewMs, blockMsMax, stallMsMax, exitMsMax } = poolLimits
const names = (count: number): string[] => Array.from({ length: count }, (_, index) => `f${index + 10}`)
const stopped = new GlynError('UNAVAILABLE', 'stopped')

t.test('new code runs alone, and shares a thread after its trial', async t => {
  const { clock, add, layout, alone } = createFakePool({ count: 2 })
  for (const name of ['a', 'b', 'c']) add(name)
  await clock.advance(trialMs - 1)
  t.same(layout(), ['a', 'b', 'c'])
  t.same(alone(), ['a new', 'b new', 'c new'])
  await clock.advance(2 * reviewMs)
  t.same(layout(), ['a c', 'b'])
  t.same(alone(), [])
})

t.test('a trial lasts while the file is busy or builds its read model', async t => {
  const { clock, add, alone } = createFakePool()
  const [a, b] = [add('a'), add('b')]
  a.workload = 'building'
  b.workload = 'busy'
  await clock.advance(3 * trialMs)
  t.same(alone(), ['a building', 'b new'])
  a.workload = b.workload = 'idle'
  await clock.advance(reviewMs)
  t.same(alone(), [])
})

t.test('a proven file leaves its shared thread to rebuild', async t => {
  const { clock, addProven, layout } = createFakePool()
  const [a] = await addProven('a', 'b', 'c')
  a.workload = 'building'
  await clock.advance(2 * reviewMs)
  t.same(layout(), ['a', 'b c'])
})

t.test('a new version stays alone until the old one has closed', async t => {
  const { clock, add, addProven, layout } = createFakePool()
  const [old] = await addProven('a', 'b')
  add('a', 'second')
  await clock.advance(2 * trialMs)
  t.same(layout(), ['a', 'a b'])
  void old.thread.stop(stopped, 'close')
  await clock.advance(2 * reviewMs)
  t.same(layout(), ['a b'])
})

for (const isReusable of [true, false])
  t.test(`many new files take turns on threads that ${isReusable ? 'are' : 'are not'} reused`, async t => {
    const { clock, add, workers, alone, workerOf } = createFakePool()
    for (const name of names(30)) {
      add(name)
      t.equal(workerOf(name).plugins.size, 1)
      workerOf(name).isReusable = isReusable
      await clock.advance(reviewMs + 10)
    }
    t.equal(alone().length, trialsMax)
    t.equal(workers.length, isReusable ? trialsMax + 2 : 31)
  })

t.test('a file that closes takes its thread with it, so its modules and timers end', async t => {
  const { clock, addProven, workerOf, layout, blamed } = createFakePool()
  const [a, b, c] = await addProven('a', 'b', 'c')
  const old = workerOf('a')
  c.workload = 'busy'
  void a.thread.stop(stopped, 'close')
  await clock.advance(1)
  t.same(layout(), ['b', 'c'], 'the busy file gets time to finish')
  await clock.advance(reviewMs)
  t.same(layout(), ['b c'])
  t.equal(old.isAlive, false)
  t.equal(b.thread.state, 'running')
  t.same(blamed(), [])
})

t.test('a file that blocks a shared thread runs alone until its code changes', async t => {
  const { clock, addProven, add, workerOf, layout, alone, blamed } = createFakePool()
  const [a] = await addProven('a', 'b', 'c')
  workerOf('a').block('a')
  await clock.advance(blockMsMax - 250)
  t.same(alone(), [])
  await clock.advance(1000)
  t.same(layout(), ['b c'])
  await clock.advance(3 * trialMs)
  t.same(alone(), ['a failed'])
  t.same(blamed(), [])
  void a.thread.stop(stopped, 'close')
  add('a', 'fixed')
  await clock.advance(2 * trialMs)
  t.same(layout(), ['a b c'])
})

t.test('a missed deadline is attributed to the file that blocks the thread', async t => {
  const { clock, addProven, workerOf, alone } = createFakePool()
  const [, b, c] = await addProven('a', 'b', 'c')
  const late = { message: 'it did not return', stack: null }
  workerOf('a').block('a')
  await clock.advance(1250)
  t.equal(b.thread.isolate(late), true)
  t.equal(b.thread.state, 'running', 'a move does not show')
  await clock.advance(1000)
  t.same(alone(), ['a failed'])
  t.equal(c.thread.isolate(late), true)
  await clock.advance(1000)
  t.same(alone(), ['a failed', 'c failed'], 'on a responsive thread, the late file itself is the cause')
})

t.test('only the file that blocks a stuck thread waits for its exit', async t => {
  const { clock, addProven, workerOf } = createFakePool()
  const [a, b] = await addProven('a', 'b')
  const worker = workerOf('a')
  worker.isStuck = true
  worker.block('a')
  await clock.advance(blockMsMax + 500 + exitMsMax)
  t.same([a.thread.phase, b.thread.phase], ['loading', 'open'])
  await clock.advance(5000)
  t.equal(a.thread.state, 'retrying')
  worker.exit(null)
  await clock.advance(1)
  t.equal(a.thread.phase, 'open')
})

t.test('a crash counts against a file only when it ran alone', async t => {
  const { clock, addProven, add, workerOf, layout, alone, blamed } = createFakePool()
  await addProven('a', 'b', 'c')
  workerOf('a').block('b')
  workerOf('a').exit('shared')
  add('d')
  await clock.advance(1)
  workerOf('d').exit('on trial')
  await clock.advance(2 * trialMs)
  t.same(layout(), ['a c'])
  t.same(alone(), ['b failed', 'd failed'])
  t.same(blamed(), ['on trial'])
})

t.test('a leak is narrowed down to its file, and the others share a thread again', async t => {
  const { clock, addProven, workerOf, layout, alone, blamed } = createFakePool()
  await addProven(...names(20))
  const threadCounts: number[] = []
  while (alone().length === 0) {
    const worker = workerOf('f17')
    // An innocent file happens to be running at first.
    worker.block('f10')
    worker.exit('too much memory', { isOutOfMemory: true })
    await clock.advance(2 * reviewMs)
    threadCounts.push(layout().length)
  }
  t.same(threadCounts, [5, 8, 1])
  t.same(alone(), ['f17 failed'])
  t.same(blamed(), [])
})

t.test('a stall outside all files divides the thread and marks none of them', async t => {
  const { clock, addProven, workerOf, layout, alone } = createFakePool()
  await addProven('a', 'b')
  workerOf('a').block()
  await clock.advance(stallMsMax + 1000)
  t.same(layout(), ['a', 'b'])
  t.same(alone(), [])
})

t.test('proven code that no longer loads is retried alone', async t => {
  const { clock, addProven, workerOf } = createFakePool()
  const [a, , c] = await addProven('a', 'b', 'c')
  a.loads = false
  void c.thread.stop(stopped, 'close')
  await clock.advance(reviewMs)
  const worker = workerOf('b')
  await clock.advance(100_000)
  t.equal(a.thread.state, 'failed')
  t.equal(workerOf('b'), worker)
})

for (const fault of ['descriptors', 'threads'])
  t.test(`a file whose thread lacks ${fault} shares one again after a new trial`, async t => {
    const { clock, addProven, workerOf, layout, alone } = createFakePool()
    await addProven('a', 'b')
    for (const thread of ['shared', 'trial']) {
      workerOf('a').block('a')
      workerOf('a').exit('none left', { fault })
      await clock.advance(1000)
      t.same(alone(), ['a new'], `after the failure of a ${thread} thread`)
    }
    await clock.advance(2 * trialMs)
    t.same(layout(), ['a b'])
  })
