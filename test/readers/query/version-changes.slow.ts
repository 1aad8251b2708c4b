// A query changes its version while files change again, operators intervene, the store loses events or the node stops.
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import Database from 'better-sqlite3'
import t from 'tap'
import { queryLimits } from '../../../src/readers/query/query-limits.ts'
import { SteeredHost, steeredHost, track } from './steered-host.ts'

const sameModel = { rebuildOn: 'version' } as const

/** Leaves the old version held at 21 events, and the new one at 20. Returns what lets the new one continue. */
async function waitInSwap(world: SteeredHost) {
  const read = world.block(1, 'events')
  await world.change({ factor: 10 })
  world.append(2)
  await world.advance(200)
  const catchUp = world.block(1, 'heads')
  await read()
  return catchUp
}

t.test(
  'the old version answers until the new one is built, and an unchanged file starts nothing',
  async t => {
    const world = await steeredHost(t)
    await world.scan()
    t.same([world.started(), world.host.undeployed()], [[1], []])
    const [before] = world.host.code()
    const open = world.block(1, 'open')
    const read = world.block(1, 'events')
    await world.change({ factor: 10, filter: { eventTypes: ['Added'] } })
    t.equal(world.host.code()[0].hash, null, 'the code is unknown while it loads')
    await open()
    await world.scan()
    world.host.rebuild('sum')
    t.same([await world.sum(), world.started(), world.host.undeployed()], [20, [1, 10], ['sum']])
    t.notOk([null, before.hash].includes(world.host.code()[0].hash))
    t.same(world.host.reads()[0].next.filter, { eventTypes: ['Added'] })
    t.match(world.status().building, { progress: { done: 0, total: 20 } })
    world.host.deliver({ id: '1', type: 'Added', data: {}, aggregate: null, time: '', publisher: '' })
    t.equal(await world.sum(), 21)
    await read()
    t.same([await world.sum(), world.running(), world.host.undeployed()], [210, [10], []])
    t.same([world.status().building, world.hasFile('sum.next.db')], [null, false])
    t.same([world.logged(/the new version answers/), world.logged(/rebuilt/)], [1, 0])
  },
)

t.test('a build is cancelled when the file changes back', async t => {
  const world = await steeredHost(t)
  world.throwing.add(10)
  await world.change({ factor: 10 })
  t.ok(world.hasFile('sum.next.db'))
  await world.change({ factor: 1 })
  t.same([world.started(), world.running(), world.hasFile('sum.next.db')], [[1, 10], [1], false])
  t.same([await world.sum(), world.status().building], [20, null])
})

t.test('a build starts only when the previous one has closed, and only if it is still wanted', async t => {
  const world = await steeredHost(t)
  world.throwing.add(10)
  const close = world.block(1, 'close')
  for (const factor of [10, 100, 1000]) await world.change({ factor })
  t.same(world.started(), [1, 10])
  await close()
  t.same([await world.sum(), world.started(), world.running()], [20_000, [1, 10, 1000], [1000]])
})

t.test('a swap holds the old version until the new one has reached it', async t => {
  const world = await steeredHost(t)
  const catchUp = await waitInSwap(world)
  t.equal(await world.sum(), 21)
  await catchUp()
  t.equal(await world.sum(), 210)
})

t.test('a swap that takes too long releases the old version, and is tried again', async t => {
  const world = await steeredHost(t)
  const catchUp = await waitInSwap(world)
  world.append(2)
  await world.advance(queryLimits.swapMsMax - 500)
  t.equal(await world.sum(), 21)
  await world.advance(500)
  t.same([await world.sum(), world.logged(/the new version answers/)], [22, 0])
  await catchUp()
  await world.advance(100)
  t.equal(await world.sum(), 220)
})

t.test('a new version that lacks a single event does not take over at the deadline of the swap', async t => {
  const world = await steeredHost(t)
  await waitInSwap(world)
  await world.advance(queryLimits.swapMsMax)
  t.equal(await world.sum(), 21)
})

t.test('a new version that has caught up does not take over while its thread is down', async t => {
  const world = await steeredHost(t)
  const hold = world.block(0, 'hold')
  await world.change({ factor: 10 })
  world.unloadable.add(10)
  world.threads[1].crash()
  await world.advance()
  await hold()
  t.equal(await world.sum(), 20)
})

t.test('a new version that fails during the swap releases the old one at once', async t => {
  const world = await steeredHost(t)
  const catchUp = await waitInSwap(world)
  world.throwing.add(10)
  await catchUp()
  world.append(2)
  t.equal(await world.sum(), 22)
})

/** The steps of a change, each as the thread and the message at which it waits. */
const steps = [
  ['a swap holds the old version', {}, 0, 'hold'],
  ['a swap closes the old version', {}, 0, 'close'],
  ['a swap moves the read model', {}, 1, 'adopt'],
  ['new code closes its trial', sameModel, 1, 'close'],
  ['new code holds the old version', sameModel, 0, 'hold'],
  ['new code closes the old version', sameModel, 0, 'close'],
  ['new code opens the read model', sameModel, 2, 'open'],
] as const

for (const [step, fields, thread, message] of steps) {
  t.test(`a file that changes while ${step} is built afterwards`, async t => {
    const world = await steeredHost(t)
    const proceed = world.block(thread, message)
    await world.change({ factor: 10, ...fields })
    await world.change({ factor: 100 })
    t.same([world.started().includes(100), world.host.undeployed()], [false, ['sum']])
    await proceed()
    t.same([await world.sum(), world.running(), world.host.undeployed()], [2000, [100], []])
    t.equal(world.logged(/the new version answers|the new code continues/), 2)
  })

  t.test(`a host that closes while ${step} leaves no thread, and starts none`, async t => {
    const world = await steeredHost(t)
    const proceed = world.block(thread, message)
    await world.change({ factor: 10, ...fields })
    await world.change({ factor: 100 })
    const started = world.started()
    world.lines = []
    const closing = track(world.host.close())
    await world.advance()
    t.notOk(closing.isSettled, 'it waits for the thread')
    await proceed()
    t.same([closing.isSettled, closing.error, world.running()], [true, undefined, []])
    await world.advance(120_000)
    t.same([world.started(), world.status().state], [started, 'stopped'])
    t.equal(world.logged(/has changed|continues/), 0)
  })
}

t.test(
  'a new version that restarts during the swap replaces the old file only after it is closed',
  async t => {
    const world = await steeredHost(t)
    const close = world.block(0, 'close')
    await world.change({ factor: 10 })
    world.threads[1].crash()
    await world.advance(500)
    t.same([world.running(), world.hasFile('sum.next.db')], [[1, 10], true])
    const asked = track(world.host.ask('sum', 'sum', {}, { timeoutMs: 60_000 }))
    await close()
    await world.advance(100)
    t.same([asked.value, world.started(), world.hasFile('sum.next.db')], [200, [1, 10, 10], false])
  },
)

t.test('a serving version that restarts leaves the file of a cancelled build until it is closed', async t => {
  const world = await steeredHost(t)
  world.throwing.add(10)
  const close = world.block(1, 'close')
  for (const factor of [10, 1]) await world.change({ factor })
  world.threads[0].crash()
  await world.advance(500)
  t.same([await world.sum(), world.running(), world.hasFile('sum.next.db')], [20, [10, 1], true])
  await close()
  t.notOk(world.hasFile('sum.next.db'))
})

t.test('closing does not wait for the deadline of a swap', async t => {
  const world = await steeredHost(t)
  const catchUp = await waitInSwap(world)
  const closing = track(world.host.close())
  await world.advance()
  await catchUp()
  t.same([closing.isSettled, world.running(), world.logged(/the new version answers/)], [true, [], 0])
})

t.test('a build that waits for its turn does not start after the host has closed', async t => {
  const world = await steeredHost(t)
  world.throwing.add(10)
  world.block(1, 'close')
  for (const factor of [10, 100]) await world.change({ factor })
  await world.stop()
  t.same([world.started(), world.running()], [[1, 10], []])
})

t.test('a question that waits for a position moves to the new version', async t => {
  const world = await steeredHost(t)
  const asked = track(world.host.ask('sum', 'sum', {}, { timeoutMs: 5000, after: new Map([[1, 21]]) }))
  await world.change({ factor: 10 })
  world.append()
  await world.advance()
  t.equal(asked.value, 210)
})

t.test('a rebuild that is requested during a swap follows it', async t => {
  const world = await steeredHost(t)
  const close = world.block(0, 'close')
  await world.change({ factor: 10 })
  t.not(world.host.rebuild('sum').building, null)
  await world.advance()
  t.same(world.started(), [1, 10])
  await close()
  t.same([await world.sum(), world.started(), world.running()], [200, [1, 10, 10], [10]])
  t.equal(world.logged(/the read model was rebuilt/), 1)
})

t.test('new code continues with the read model, but a rebuild never does', async t => {
  const world = await steeredHost(t)
  await world.change({ factor: 10, ...sameModel })
  world.append()
  t.same([await world.sum(), world.running(), world.hasFile('sum.next.db')], [30, [10], false])
  t.equal(world.logged(/the new code continues/), 1)
  world.host.rebuild('sum')
  t.same(world.host.undeployed(), [], 'a rebuild is no deployment')
  await world.advance()
  t.equal(await world.sum(), 210)
})

t.test('a query that is loading, has failed or is paused refuses a rebuild', async t => {
  const world = new SteeredHost(t)
  const rebuild = () => world.host.rebuild('sum')
  const load = world.block(0, 'load')
  world.unloadable.add(1)
  await world.start({ factor: 1 })
  t.throws(rebuild, { code: 'UNAVAILABLE' })
  await load()
  t.throws(rebuild, { code: 'QUERY_FAILED', message: /cannot be rebuilt: the file is broken/ })
  await world.change({ factor: 10 })
  await world.host.pause('sum')
  t.throws(rebuild, { code: 'INVALID_ARGUMENT' })
})

t.test('a query that has not loaded is replaced without a build, once its thread has closed', async t => {
  for (const isClosing of [false, true]) {
    const world = new SteeredHost(t)
    const load = world.block(0, 'load')
    await world.start({ factor: 1 })
    await world.change({ factor: 10 })
    t.same([world.started(), world.status().building], [[1], null])
    await (isClosing ? world.stop() : load())
    t.same(world.running(), isClosing ? [] : [10])
  }
})

t.test('a change of a helper file retries only code that does not load', async t => {
  const world = await steeredHost(t)
  for (const hash of ['a', 'b']) await world.scan(hash)
  world.unloadable.add(10)
  await world.change({ factor: 10 })
  await world.scan('b')
  t.same(world.started(), [1, 10])
  world.unloadable.clear()
  await world.scan('c')
  t.equal(await world.sum(), 200)
})

t.test('a pause covers a build that began before it, or begins during it', async t => {
  for (const isBefore of [true, false]) {
    const world = await steeredHost(t)
    const open = world.block(1, 'open')
    if (isBefore) await world.change({ factor: 10 })
    await world.host.pause('sum')
    await world.change({ factor: 10 })
    await open()
    t.same([await world.sum(), world.status().building.state, world.host.undeployed()], [20, 'paused', []])
    world.host.resume('sum')
    await world.advance()
    t.equal(await world.sum(), 200)
  }
})

t.test('a pause waits for the thread, but only until a deadline', async t => {
  const world = await steeredHost(t)
  world.block(0, 'hold')
  const pausing = track(world.host.pause('sum'))
  await world.advance(queryLimits.swapMsMax - 1)
  t.notOk(pausing.isSettled)
  await world.advance(1)
  t.match(pausing.value, { state: 'paused' })
})

t.test('operators see and retry the parked entries that block a new version', async t => {
  const world = await steeredHost(t)
  world.throwing.add(10)
  await world.change({ factor: 10, onError: 'park', attempts: 1 })
  await world.advance(1000)
  t.match(world.status(), { parked: 1, held: 19, building: { hasTooManyParked: true } })
  t.equal(await world.sum(), 20)
  world.throwing.clear()
  void world.host.ask('sum', 'retry', { all: true }, { kind: 'retry', timeoutMs: 5000 })
  await world.advance(100)
  t.same([await world.sum(), world.status().parked], [200, 0])
})

t.test('a renamed query keeps its thread and its read model, also over a restart', async t => {
  const world = await steeredHost(t)
  await world.change({ name: 'total', formerly: 'sum', factor: 1 })
  await world.scan()
  t.same([world.host.names(), await world.sum('total'), await world.sum('sum')], [['total'], 20, 20])
  t.same(
    world.threads.map(({ hasExited }) => hasExited),
    [false, true],
  )
  await world.restart()
  t.same([world.started(), await world.sum('total')], [[1], 20])
})

t.test('a file that defines another query stops the old one, and frees its name', async t => {
  const world = await steeredHost(t)
  await world.change({ name: 'sum', factor: 100 }, 'rival')
  t.same(world.running(), [1])
  await world.change({ name: 'other', factor: 10 })
  t.same([await world.sum('other'), await world.sum('sum'), world.running()], [200, 2000, [10, 100]])
})

t.test('a new version whose name is taken loads as soon as the name is free', async t => {
  const world = await steeredHost(t)
  await world.change({ factor: 100 }, 'other')
  await world.change({ name: 'other', factor: 10 })
  t.match(world.status().building, { state: 'failed', reason: /also defined by/ })
  await world.remove('other')
  t.same([await world.sum('other'), world.running()], [200, [10]])
  await world.advance(queryLimits.graceMs)
  t.same([world.hasFile('sum.db'), world.hasFile('other.db')], [false, true])
})

t.test('a stopped query keeps its name, and restarts when its file changes', async t => {
  const world = await steeredHost(t, { factor: 1, onError: 'stop' })
  world.throwing.add(1)
  world.append()
  await world.advance(200)
  t.same([world.status().state, world.host.copies.stateOf('sum')], ['stopped', 'failed'])
  await world.change({ name: 'sum', factor: 100 }, 'rival')
  t.equal(world.logged(/which was loaded first/), 1)
  await world.change({ factor: 10 })
  t.equal(await world.sum(), 210)
})

/** Empties the read model, so that an answer shows whether a rebuild has replaced it. */
const loseRows = (world: SteeredHost) =>
  new Database(join(world.directory, 'queries', 'sum.db')).exec('delete from added').close()

t.test(
  'each rebuild is resumed once after a crash in its swap, and then says that it has failed',
  async t => {
    const world = await steeredHost(t)
    loseRows(world)
    async function rebuildCrashing(threads: readonly number[]) {
      for (const index of threads) world.block(index, 'adopt')
      world.host.rebuild('sum')
      for (const index of threads) {
        await world.advance(500)
        world.threads[index].crash()
      }
      await world.advance(500)
      const logged = [/resuming/, /failed twice.*queries rebuild sum/, /was rebuilt/].map(world.logged)
      return [await world.sum(), world.running(), logged]
    }
    t.same(await rebuildCrashing([1, 3]), [0, [1], [1, 1, 0]])
    t.same(await rebuildCrashing([5]), [20, [1], [2, 1, 1]])
  },
)

t.test('a query returns to its old rows if their file cannot be replaced', async t => {
  const world = await steeredHost(t)
  const { renameSync } = fs
  const setRename = rename => {
    fs.renameSync = rename
    syncBuiltinESMExports()
  }
  t.teardown(() => setRename(renameSync))
  setRename((from, to) => {
    if (from.endsWith('sum.next.db')) throw Object.assign(new Error('busy'), { code: 'EBUSY' })
    renameSync(from, to)
  })
  world.host.rebuild('sum')
  for (let step = 0; step < 6; step += 1) await world.advance(queryLimits.loadBackoffMs)
  t.same([await world.sum(), [/resuming/, /failed twice/, /was rebuilt/].map(world.logged)], [20, [1, 1, 0]])
})
