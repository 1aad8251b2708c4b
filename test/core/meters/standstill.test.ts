import t from 'tap'
import type { Clock } from '../../../src/core/clock.ts'
import { startStallDetector } from '../../../src/core/meters/stall-detector.ts'

/** A process that runs, or stands still: then time passes, and its timers are late. */
function createProcess() {
  let nowMs = 0
  let due: { readonly atMs: number; readonly action: () => void } | undefined
  const clock: Pick<Clock, 'now' | 'after'> = {
    now: () => nowMs,
    after(delayMs, action) {
      due = { atMs: nowMs + delayMs, action }
      return () => {
        due = undefined
      }
    },
  }
  const runTimers = (): void => {
    const { atMs = Number.POSITIVE_INFINITY, action } = due ?? {}
    if (nowMs >= atMs) action?.()
  }
  return {
    clock: clock as Clock,
    run(ms: number) {
      for (let passed = 0; passed < ms; passed += 1) {
        nowMs += 1
        runTimers()
      }
    },
    standStill(ms: number) {
      nowMs += ms
    },
    runTimers,
    hasTimer: () => due !== undefined,
  }
}

const late = {
  code: 'TIMEOUT',
  message: /was stalled for 1\d\d\d ms, and the timeout of the request is 1000 ms/,
}

t.test('what may have waited longer than it may take is refused, whoever wakes up first', async t => {
  for (const first of ['the timer', 'the socket']) {
    const process = createProcess()
    const { refuseLate } = startStallDetector(process.clock)
    process.run(730)
    t.doesNotThrow(() => refuseLate(1))
    process.standStill(1000)
    if (first === 'the timer') process.runTimers()
    t.throws(() => refuseLate(1000), late, first)
    t.doesNotThrow(() => refuseLate(5000), 'its caller may still wait')
    process.runTimers()
    process.run(50)
    t.throws(() => refuseLate(1000), late, 'the buffers are not empty yet')
    process.run(100)
    t.doesNotThrow(() => refuseLate(1000), 'this one is new')
  }
})

t.test('a process that stands still again before it has read everything waited all the time', async t => {
  const process = createProcess()
  const { refuseLate } = startStallDetector(process.clock)
  process.standStill(600)
  process.run(20)
  process.standStill(600)
  t.throws(() => refuseLate(1000), late)
  process.run(500)
  process.standStill(600)
  t.doesNotThrow(() => refuseLate(1000), 'what came before was read long ago')
})

t.test('a busy process does not stand still, and a watch that was stopped leaves no timer', async t => {
  const process = createProcess()
  const { refuseLate, stop } = startStallDetector(process.clock)
  for (let round = 0; round < 20; round += 1) {
    process.standStill(150)
    process.run(1)
    t.doesNotThrow(() => refuseLate(100))
  }
  stop()
  t.notOk(process.hasTimer())
})
