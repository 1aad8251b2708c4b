// Scrubbing is paced, so that it leaves the thread to questions and events.
import t from 'tap'
import { ScrubSchedule } from '../../../src/readers/query/thread/scrub/scrub-schedule.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'

/** A read model that is due. Each step of its passes takes the next outcome, and a pass ends when none is left. */
function setUp(outcomes: (string | Error)[]) {
  const clock = createManualClock()
  const seen = { stepsAtMs: [], passes: 0, errors: [] }
  const scrubber = {
    isDue: true,
    unscrubbedTables: () => [],
    *pass() {
      seen.passes += 1
      for (;;) {
        seen.stepsAtMs.push(clock.now())
        const outcome = outcomes.shift()
        if (outcome instanceof Error) throw outcome
        if (outcome === undefined) break
        yield outcome
      }
      scrubber.isDue = false
    },
  }
  const onFailed = error => seen.errors.push(error.message)
  const states = []
  const onState = ({ isOverdue, obstacle }) =>
    states.push([Math.floor(clock.now() / 1000), isOverdue, obstacle])
  const schedule = new ScrubSchedule({ ...clock, scrubber: () => scrubber, onFailed, onState })
  schedule.follow(scrubber)
  const erase = () => {
    scrubber.isDue = true
    scrubber.onDue()
  }
  return { clock, seen, schedule, erase, states }
}

t.test('erasures share a pass, which pauses between its steps and before the next pass', async t => {
  const { clock, seen, erase } = setUp(['progressed', 'blocked'])
  for (const waitMs of [1000, 2000]) {
    await clock.advance(waitMs)
    erase()
  }
  await clock.advance(60_000)
  t.same(seen, { stepsAtMs: [2000, 2025, 2525, 22_000], passes: 2, errors: [] })
})

t.test('a failed pass is reported, and repeated later', async t => {
  const { clock, seen } = setUp([new Error('the disk is full')])
  await clock.advance(60_000)
  t.same(seen, { stepsAtMs: [2000, 22_000], passes: 2, errors: ['the disk is full'] })
})

t.test('only a long block is reported, and only once', async t => {
  const { clock, seen } = setUp([...Array(29).fill('blocked'), 'progressed', ...Array(40).fill('blocked')])
  await clock.advance(20_000)
  t.same(seen.errors, [])
  await clock.advance(60_000)
  t.match(seen.errors, { length: 1, 0: /another program/ })
})

for (const [pass, outcomes, obstacle, overdueAt, endsAt] of [
  ['a long pass', Array(6000).fill('progressed'), undefined, 120, 152],
  [
    'a pass that keeps failing',
    Array(8)
      .fill(['progressed', new Error('no space')])
      .flat(),
    'no space',
    122,
    162,
  ],
])
  t.test(`${pass} is overdue after two minutes, until it ends`, async t => {
    const { clock, states } = setUp(outcomes)
    await clock.advance(200_000)
    t.same(states, [
      [overdueAt, true, obstacle],
      [endsAt, false, undefined],
    ])
  })

t.test('no step runs after a stop', async t => {
  const { clock, seen, schedule } = setUp(['progressed'])
  await clock.advance(2000)
  schedule.stop()
  await clock.advance(60_000)
  t.same(seen.stepsAtMs, [2000])
})

t.test('each step gets its own 50 ms', async t => {
  const clock = createManualClock()
  let workedMs = 0
  const workedAfterSteps = []
  const scrubber = {
    isDue: true,
    unscrubbedTables: () => [],
    *pass(isTimeUp) {
      for (let step = 0; step < 3; step += 1) {
        while (!isTimeUp()) workedMs += 10
        workedAfterSteps.push(workedMs)
        yield 'progressed'
      }
      scrubber.isDue = false
    },
  }
  const now = () => clock.now() + workedMs
  new ScrubSchedule({ ...clock, now, scrubber: () => scrubber, onFailed: t.error, onState() {} }).follow(
    scrubber,
  )
  await clock.advance(60_000)
  t.same(workedAfterSteps, [50, 100, 150])
})
