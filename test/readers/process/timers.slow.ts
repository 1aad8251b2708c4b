// When timers are due: by the wall clock of the leader, whatever that does, and never later than one more delay.
import t, { type Test } from 'tap'
import { GlynError } from '../../../src/core/errors.ts'
import { silentLog } from '../../../src/core/log.ts'
import { createTimerBarrier } from '../../../src/readers/process/timer-barrier.ts'
import { createTimers } from '../../../src/readers/process/timers.ts'
import { wrongVersion } from '../../../src/readers/process/version-errors.ts'
import {
  type PendingTimer,
  timerKey,
} from '../../../src/readers/reactions/checkpoint/checkpoint-aggregate.ts'
import type { ReactionEnvironment } from '../../../src/readers/reactions/reaction.ts'
import { WorkMeter } from '../../../src/time/work-meter.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'

const minuteMs = 60_000

/** `fired`: the ids of commands that were accepted, in order. */
function start(
  t: Test,
  { failures = 0, isPaused = () => false, progress = () => ({ position: 1, commitIndex: 1 }) } = {},
) {
  const manual = createManualClock()
  let aheadMs = 0
  let left = failures
  const fired: string[] = []
  const over = new AbortController()
  const clock = { ...manual, wallTime: () => manual.wallTime() + aheadMs }
  const readProgress = async () => [{ partition: 1, ...progress() }]
  const barriers = new Map(
    ['p', 'broken', 'other', 'renamed'].map(process => [
      process,
      createTimerBarrier({ process, clock, log: silentLog, readProgress }),
    ]),
  )
  const timers = createTimers({
    isPaused,
    environment: {
      clock,
      log: silentLog,
      store: { readAggregate: () => [] },
      execute(_partition: number, { commandId }: { commandId: string }) {
        if (commandId.includes('/full-'))
          return Promise.reject(new GlynError('AGGREGATE_FAILED', 'a thousand events wait already'))
        if (commandId.includes('/held-'))
          return Promise.reject(
            new GlynError('UNAVAILABLE', 'it waits', { cause: wrongVersion('version 2 is active') }),
          )
        left -= 1
        if (left >= 0) return Promise.reject(new GlynError('OVERLOADED', 'not now'))
        fired.push(commandId)
        return Promise.resolve({})
      },
    } as unknown as ReactionEnvironment,
    partition: 1,
    signal: over.signal,
    commitIndex: () => 1,
    isKnown: process => process === 'p' || process === 'broken',
    barrierOf: process => barriers.get(process),
    meterOf: () => new WorkMeter(manual),
  })
  t.teardown(() => over.abort())
  const timer = (name: string, delayMs: number, dueMs = manual.wallTime() + delayMs): PendingTimer => ({
    process: 'p',
    instance: 'i',
    name,
    setBy: 1,
    dueMs,
    delayMs,
  })
  return { manual, timers, timer, fired, over, setWallAhead: (ms: number) => (aheadMs = ms) }
}

t.test('each fires once, when it is due, and what is gone does not', async t => {
  const { manual, timers, timer, fired } = start(t)
  timers.set(timer('late', 10 * minuteMs))
  timers.set(timer('soon', 1500))
  timers.set(timer('gone', 1500))
  timers.gone(timerKey(timer('gone', 1500)))
  t.equal(timers.count('p'), 2)
  await manual.advance(1499)
  t.same(fired, [])
  await manual.advance(10)
  t.same(fired, ['glyn:due/p/1/soon/i'])
  await manual.advance(5 * minuteMs)
  t.equal(fired.length, 1, 'once, though its step was not read back yet')
  timers.gone(timerKey(timer('soon', 0)))
  t.equal(timers.count('p'), 1)
  await manual.advance(5 * minuteMs)
  t.same(fired.slice(1), ['glyn:due/p/1/late/i'])
})

t.test('a wall clock that is set forward is noticed within a second', async t => {
  const { manual, timers, timer, fired, setWallAhead } = start(t)
  timers.set(timer('day', 24 * 60 * minuteMs))
  await manual.advance(minuteMs)
  setWallAhead(24 * 60 * minuteMs)
  await manual.advance(1000)
  t.equal(fired.length, 1)
})

t.test('a new leader whose clock is behind waits for the delay once more at most', async t => {
  const { manual, timers, timer, fired } = start(t)
  // As the former leader wrote it down, whose clock is an hour ahead.
  timers.set(timer('x', minuteMs, manual.wallTime() + 61 * minuteMs))
  await manual.advance(minuteMs - 1)
  t.same(fired, [])
  await manual.advance(2)
  t.equal(fired.length, 1)
})

t.test('what was due long ago fires at once; what cannot be written is tried again', async t => {
  const { manual, timers, timer, fired } = start(t, { failures: 3 })
  timers.set(timer('x', minuteMs, 5))
  await manual.advance(10)
  t.same(fired, [])
  await manual.advance(1000)
  t.equal(fired.length, 1)
})

t.test('thousands that are due at once are fired as fast as they are written', async t => {
  const { manual, timers, timer, fired } = start(t)
  for (let n = 0; n < 5000; n += 1) timers.set(timer(`n-${n}`, minuteMs))
  await manual.advance(minuteMs + 1000)
  t.equal(new Set(fired).size, 5000)
  t.equal(fired.length, 5000)
})

t.test('those that one instance cannot take hold up no others', async t => {
  const { manual, timers, timer, fired } = start(t)
  for (let n = 0; n < 100; n += 1) timers.set(timer(`full-${n}`, 1000))
  timers.set(timer('other', 1500))
  await manual.advance(3000)
  t.same(fired, ['glyn:due/p/1/other/i'])
  t.match(timers.count('p'), 101)
})

t.test('of very many that are mostly gone again the others fire, in their order', async t => {
  const { manual, timers, timer, fired } = start(t)
  const left: string[] = []
  for (let n = 0; n < 20_000; n += 1) {
    const one = timer(`n-${n}`, minuteMs + Math.floor(n / 1000))
    timers.set(one)
    if (n % 1000 === 0 || n % 1000 === 1) left.push(`glyn:due/p/1/n-${n}/i`)
    else timers.gone(timerKey(one))
  }
  t.equal(timers.count('p'), left.length)
  await manual.advance(minuteMs + 1000)
  t.strictSame(fired, left)
})

t.test('timers that are set without end do not put off those that are due', async t => {
  const { manual, timers, timer, fired } = start(t)
  timers.set(timer('due', 10))
  for (let n = 0; n < 100; n += 1) {
    timers.set(timer(`n-${n}`, minuteMs))
    await manual.advance(0.5)
  }
  t.same(fired, ['glyn:due/p/1/due/i'])
})

t.test('timers of a process that is not here wait, and so do all after the leadership', async t => {
  const { manual, timers, timer, fired, over } = start(t)
  timers.set({ ...timer('x', 5), process: 'other' })
  timers.set(timer('y', minuteMs))
  await manual.advance(minuteMs / 2)
  over.abort()
  await manual.advance(10 * minuteMs)
  t.same(fired, [])
})

t.test('those that do not fire are told: of a process without a file, and those that fail', async t => {
  const { manual, timers, timer } = start(t, { failures: 6 })
  timers.set({ ...timer('x', 1000), process: 'renamed' })
  timers.set(timer('x', 1000))
  t.same(timers.stuck(), [{ process: 'renamed', timers: 1, error: null }])
  await manual.advance(1100)
  t.equal(timers.stuck().length, 1, 'one attempt says nothing')
  for (let second = 0; second < 60 && timers.stuck().length < 2; second += 1) await manual.advance(250)
  t.match(timers.stuck()[1], { process: 'p', timers: 1, error: 'not now' })
  await manual.advance(minuteMs)
  t.equal(timers.stuck().length, 1, 'it has fired')
})

t.test('a process that always lags by two seconds delays each timer by about that much', async t => {
  const progress = () => ({ position: manual.now() - 2000, commitIndex: manual.now() })
  const { manual, timers, timer, fired } = start(t, { progress })
  for (let second = 1; second <= 20; second += 1) timers.set(timer(`n-${second}`, second * 1000))
  await manual.advance(2500)
  for (let count = 0; count < 20; count += 1) {
    await manual.advance(490)
    t.equal(fired.length, count)
    await manual.advance(510)
    t.equal(fired.length, count + 1)
  }
  t.same(timers.stuck(), [])
})

t.test('cancelled timers cause no poll, and end a wait', async t => {
  let polls = 0
  const { manual, timers, timer } = start(t, { progress: () => ({ position: 0, commitIndex: ++polls }) })
  timers.set(timer('cancelled', 1000))
  timers.set(timer('waiting', 5000))
  timers.gone(timerKey(timer('cancelled', 0)))
  await manual.advance(4999)
  t.equal(polls, 0)
  await manual.advance(minuteMs)
  t.match(timers.stuck(), [{ error: /still catching up with partition 1/, wait: { isFault: false } }])
  timers.gone(timerKey(timer('waiting', 0)))
  await manual.advance(1000)
  const before = polls
  await manual.advance(minuteMs)
  t.equal(polls, before)
})

t.test('a wall clock that was ahead and is corrected fires no timer early', async t => {
  const { manual, timers, timer, fired, setWallAhead } = start(t)
  setWallAhead(60 * minuteMs)
  timers.set(timer('first', 10))
  await manual.advance(100)
  setWallAhead(0)
  timers.set(timer('second', minuteMs))
  await manual.advance(minuteMs - 10)
  t.equal(fired.length, 1)
  await manual.advance(20)
  t.equal(fired.length, 2)
})

t.test(
  'a process whose instances refuse more than 10,000 timers does not block the timers of others',
  async t => {
    const { manual, timers, timer, fired } = start(t)
    for (let count = 0; count < 10_100; count += 1)
      timers.set({ ...timer(`full-${count}`, 1), process: 'broken' })
    timers.set({ ...timer('behind', 10), process: 'broken' })
    timers.set(timer('other', 20))
    await manual.advance(50)
    t.same(fired, ['glyn:due/p/1/other/i'])
  },
)

t.test('firings that began before their process was held do not block the timers of others', async t => {
  const { manual, timers, timer, fired } = start(t)
  for (let count = 0; count < 100; count += 1) timers.set({ ...timer(`held-${count}`, 1), process: 'broken' })
  timers.set(timer('other', 20))
  await manual.advance(50)
  t.same(fired, ['glyn:due/p/1/other/i'])
})

t.test('overdue timers fire in the order of their dates, whenever they were set', async t => {
  const { manual, timers, timer, fired } = start(t)
  const dates = [9, 3, 7, 1, 8, 2, 6, 4, 5]
  for (const dueMs of dates) timers.set(timer(`n-${dueMs}`, minuteMs, dueMs))
  await manual.advance(10)
  t.same(
    fired,
    dates.toSorted().map(dueMs => `glyn:due/p/1/n-${dueMs}/i`),
  )
})

t.test('a timer whose delivery has failed is not retried during a pause', async t => {
  let isPaused = false
  const { manual, timers, timer, fired } = start(t, { failures: 3, isPaused: () => isPaused })
  timers.set(timer('soon', 1000))
  await manual.advance(1050)
  isPaused = true
  await manual.advance(minuteMs)
  t.same(fired, [])
  isPaused = false
  await manual.advance(minuteMs)
  t.equal(fired.length, 1)
})
