// When the checkpointer writes, and what happens during a write. Its steps are `log` and, outside the log, `keep`.
import t from 'tap'
import { timerKey } from '../../../src/readers/reactions/checkpoint/checkpoint-aggregate.ts'
import { timerChangesMax } from '../../../src/readers/reactions/checkpoint/checkpoint-writer.ts'
import { createCheckpointer } from '../../../src/readers/reactions/checkpoint/checkpointer.ts'
import { createPauses } from '../../../src/readers/reactions/pauses.ts'
import { scriptedSteps, watch } from './scripted-steps.ts'

const timerOf = name => ({ process: 'p', instance: 'i', name, setBy: 1, dueMs: 5, delayMs: 5 })

function setUp(init) {
  const script = scriptedSteps()
  const { clock, log, step } = script
  const leadership = new AbortController()
  const written = { log: [], keep: [] }
  const write = (name, data) => step(name).then(() => written[name].push(data) > 0)
  const checkpointer = createCheckpointer({
    environment: {
      clock,
      log,
      execute: (_partition, { command }) => write('log', structuredClone(command.data)),
      places: { keep: (_partition, positions) => write('keep', positions) },
    },
    partition: 1,
    term: 1,
    known: { state: { positions: {}, timers: new Map(), isWhole: true }, part: 1, sequence: 0, lastPart: 1 },
    signal: leadership.signal,
    ...init,
  })
  let position = 0
  const note = (counts, key = 'handler/a') => checkpointer.note(key, ++position, { passed: 0, ...counts })
  return { ...script, checkpointer, leadership, written, note }
}

for (const [step, counts] of [
  ['keep', { performed: 200 }],
  ['log', { repeatable: 1000 }],
]) {
  t.test(`much progress starts one ${step} at once, and the next one follows it`, async t => {
    const { note, hold, release, after, steps, written } = setUp()
    hold(step)
    for (let round = 0; round < 3; round += 1) note(counts)
    t.same(steps, [step])
    await release(step)
    t.equal(steps.length, step === 'keep' ? 2 : 1, 'the log gets a pause')
    await after(1000)
    t.same(
      written[step].map(one => (one.positions ?? one)['handler/a']),
      [1, 3],
    )
  })

  t.test(`persist waits for the ${step} in progress, and needs no other write`, async t => {
    const { checkpointer, note, hold, release, after, steps } = setUp()
    hold(step)
    note({ performed: 1, ...counts })
    const persisted = watch(checkpointer.persist())
    await after()
    t.equal(persisted.result, 'pending')
    await release(step)
    await after(1000)
    t.same([persisted.result, steps], [true, [step]])
  })
}

t.test('the positions of handlers are kept each second, and reach the log within a minute', async t => {
  const { note, after, steps, written, timers } = setUp()
  for (let second = 0; second < 2; second += 1) {
    note({ performed: 1 })
    note({}, 'handler/repeatable')
    await after(1000)
  }
  t.same(written.keep, [{ 'handler/a': 1 }, { 'handler/a': 3 }])
  await after(60_000)
  t.same([steps, timers.size], [['keep', 'keep', 'log'], 0])
})

t.test('after the leadership, no timer is left and nothing counts as stored', async t => {
  const { checkpointer, leadership, note, steps, timers } = setUp()
  note({ performed: 1, repeatable: 1 })
  leadership.abort()
  note({ performed: 1, repeatable: 1 })
  t.same([await checkpointer.persist(), steps, timers.size], [false, [], 0])
})

t.test(
  'a failed write backs off, is logged from its fourth attempt, and ends with the leadership',
  async t => {
    const { checkpointer, leadership, note, fail, hold, release, after, count, logged, timers } = setUp()
    fail('log')
    note({ repeatable: 1 })
    const flushed = checkpointer.flush()
    await after(699)
    t.same([count('log'), logged.length, timers.size], [3, 0, 1])
    await after(1)
    hold('log')
    await after(800)
    leadership.abort()
    fail('log', new Error('closed'))
    await release('log')
    await flushed
    t.same([count('log'), logged.length], [5, 1])
  },
)

for (const [what, prepare, writes, init] of [
  ['skipped events', ({ note }) => note({ passed: 5 }), 0],
  ['a performed event', ({ note }) => note({ performed: 1 }), 1],
  ['a timer', ({ checkpointer }) => checkpointer.set(timerOf('t')), 1],
  ['a position that is only kept', () => {}, 1, { unlogged: { 'handler/a': 4 } }],
  ['a write in progress', ({ note }) => note({ repeatable: 1000 }), 1],
])
  t.test(`after ${what}, log waits for ${writes} writes`, async t => {
    const world = setUp(init)
    world.hold('log')
    prepare(world)
    const found = world.checkpointer.log().then(() => world.written.log.length)
    await world.after()
    await world.release('log')
    t.equal(await found, writes)
  })

t.test('only the last change of a timer is written, and many changes hold the reaction back', async t => {
  const { checkpointer, written } = setUp()
  const timer = timerOf('t')
  const changes = { set: () => checkpointer.set(timer), gone: () => checkpointer.gone(timerKey(timer)) }
  for (const round of ['set gone', 'set', 'gone set', 'set gone']) {
    for (const change of round.split(' ')) changes[change]()
    t.equal(checkpointer.backpressure(), undefined)
    await checkpointer.flush()
  }
  t.same(
    written.log.map(({ positions: _, ...rest }) => Object.keys(rest)),
    [['set'], ['set'], ['gone']],
  )
  for (let at = 0; at < timerChangesMax; at += 1) checkpointer.set(timerOf(`t${at}`))
  await checkpointer.backpressure()
  t.equal(written.log.length, 4)
})

t.test('a dropped position leaves both stores, with one write to the log', async t => {
  const { checkpointer, note, written } = setUp()
  note({ performed: 1 })
  note({ performed: 1 }, 'handler/b')
  void checkpointer.flush()
  await checkpointer.drop(key => key === 'handler/a')
  await checkpointer.flush()
  const left = [{ 'handler/b': 2 }]
  t.same([written.keep, written.log.slice(1).map(({ positions }) => positions)], [left, left])
  t.same(checkpointer.standIns(), {})
})

for (const [what, position, days, pausedBy] of [
  ['is behind it', 9, 2, 'restore'],
  ['has passed it', 10, 0, undefined],
  ['appears on the same day', undefined, 0.5, 'restore'],
  ['appears a day later', undefined, 1, undefined],
])
  t.test(`a restore by release 0.12.0 applies once to an activity that ${what}`, async t => {
    const { checkpointer } = setUp()
    const restores = { lastFromBackup: { index: 10, timeMs: 1 } }
    const wallTime = () => 1 + days * 86_400_000
    const lead = () => createPauses({ positions: checkpointer.positions(), checkpointer, restores, wallTime })
    const pauses = lead()
    t.ok(pauses.applyRestore('charge', position))
    for (const one of [pauses, lead()])
      t.same(
        [one.applyRestore('charge', position), one.isHandlerPaused('charge')],
        [false, pausedBy !== undefined],
      )
  })

t.test('skipped events cause a write only when one reaction has skipped 5000', async t => {
  const { note, after, steps } = setUp()
  note({ passed: 4999 })
  note({ passed: 4999 }, 'handler/b')
  await after(120_000)
  t.same(steps, [])
  note({ passed: 1 })
  t.same(steps, ['log'])
})

t.test('positions that are kept early leave no timer beyond the leadership', async t => {
  const { note, leadership, timers } = setUp()
  note({ performed: 1 })
  note({ performed: 199 })
  leadership.abort()
  t.equal(timers.size, 0)
})

t.test('timers are written in bounded entries before the positions, and a new part repeats them', async t => {
  const state = { positions: {}, timers: new Map() }
  const { checkpointer, written } = setUp({ known: { state, part: 1, sequence: 500, lastPart: 1 } })
  const timers = Array.from({ length: timerChangesMax + 1 }, (_, at) => timerOf(`t${at}`))
  const sizes = () => written.log.splice(0).map(change => (change.set ?? change.gone)?.length ?? change)
  for (const timer of timers) checkpointer.set(timer)
  await checkpointer.flush()
  t.strictSame(sizes(), [timerChangesMax, 1, { positions: {} }])
  await checkpointer.drop(() => true)
  t.strictSame(sizes(), [timerChangesMax, 1, { positions: {}, whole: true }])
  for (const timer of timers) checkpointer.gone(timerKey(timer))
  await checkpointer.flush()
  t.strictSame(sizes(), [timerChangesMax, 1, { positions: {} }])
})
