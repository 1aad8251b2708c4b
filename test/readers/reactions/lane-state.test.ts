// The state machine of a lane and the failure policy, under random sequences of inputs.
import * as fc from 'fast-check'
import t, { type Test } from 'tap'
import { InvariantError } from '../../../src/core/assert.ts'
import { verdictOf } from '../../../src/readers/blame.ts'
import { AggregateLane } from '../../../src/readers/reactions/concurrent/aggregate-lane.ts'
import { decideAfterFailure } from '../../../src/readers/reactions/lane/failure-policy.ts'
import { newLane, nextLaneState, waitOf } from '../../../src/readers/reactions/lane/lane-state.ts'
import { seed } from '../../support/seed.ts'

const check = (t: Test, property) => t.resolves(fc.assert(property, { seed, numRuns: 500 }))

const error = { message: 'down', stack: null, time: '2026-01-01T00:00:00.000Z' }
const indexes = fc.integer({ min: 1, max: 4 })
const plain = ['start', 'start', 'finish', 'yield', 'park', 'wake', 'wake'].map(type => ({ type }))
const inputs = fc.oneof(
  { weight: 8, arbitrary: fc.constantFrom(...plain) },
  { weight: 3, arbitrary: indexes.map(index => ({ type: 'begin', event: `e${index}`, index })) },
  {
    weight: 3,
    arbitrary: fc
      .constantFrom('call', 'postponed', 'planned')
      .map(kind => ({ type: 'fail', failure: { kind, message: 'down', error }, nowMs: 1 })),
  },
  fc.constantFrom('call', 'limit', 'other-partitions', 'checkpoint').map(step => ({ type: 'wait', step })),
  fc.nat(3).map(pages => ({ type: 'progress', progress: { pages, commands: 0, startedMs: 0 }, nowMs: 2 })),
  fc.constantFrom('park', 'drop', 'retry').map(action => ({ type: 'request', action })),
  fc.constant({ type: 'back-off', untilMs: 5 }),
  fc.constant({ type: 'admitted', nowMs: 3 }),
  indexes.map(index => ({ type: 'select', event: `e${index}` })),
)

/** Applies the inputs, and returns the transitions that the machine has accepted. */
function transitionsOf(all) {
  const transitions = []
  let before = newLane
  for (const input of all) {
    const copy = structuredClone(before)
    try {
      const after = nextLaneState(before, input)
      transitions.push({
        before: copy,
        input,
        after,
        isPure: JSON.stringify(before) === JSON.stringify(copy),
      })
      before = after
    } catch (thrown) {
      if (!(thrown instanceof InvariantError)) throw thrown
    }
  }
  return transitions
}

const sequences = await fc.sample(fc.array(inputs, { minLength: 40, maxLength: 120 }), { seed, numRuns: 500 })
const transitions = sequences.flatMap(transitionsOf)

/** A failure shows the first transition that contradicts the claim. */
const holds = (t: Test, claim): void =>
  void t.strictSame(
    transitions.find(transition => !claim(transition)),
    undefined,
    `seed ${seed}`,
  )

t.test('a transition does not change the state that it starts from', async t =>
  holds(t, ({ isPure }) => isPure),
)

t.test('a lane runs only after a start, and never twice at once', async t =>
  holds(t, ({ before, input, after }) => {
    const hasStarted = after.phase.type === 'running' && before.phase.type !== 'running'
    return hasStarted === (input.type === 'start') && (!hasStarted || before.phase.type === 'ready')
  }),
)

t.test('a parked lane stays parked until it is woken', async t =>
  holds(
    t,
    ({ before, input, after }) =>
      before.phase.type !== 'parked' || after.phase.type === 'parked' || input.type === 'wake',
  ),
)

t.test('events are begun in log order', async t =>
  holds(t, ({ before, after }) => after.index >= before.index),
)

t.test('only a failed call uses up an attempt, and only a new event or page resets the count', async t =>
  holds(t, ({ before: { attempts: before }, input, after: { attempts: after } }) => {
    if (after.event !== before.event) return after.count === 0 && after.request === undefined
    if (input.type === 'fail') return after.count === before.count + Number(input.failure.kind === 'call')
    const isNextPage = after.progress?.pages > before.progress?.pages
    return after.count === (isNextPage ? 0 : before.count)
  }),
)

t.test('a drop lasts until its event is finished or parked', async t =>
  holds(t, ({ before, input, after }) => {
    const isKept = after.attempts.request === 'drop' || input.type === 'park'
    return before.attempts.request !== 'drop' || after.attempts.event !== before.attempts.event || isKept
  }),
)

t.test('a lane is deferred in two steps, and finishes nothing in between', async t => {
  const lane = new AggregateLane({}, { type: 'order', id: 'o-1' })
  t.throws(() => lane.moveTo({ type: 'deferred' }), /in two steps/)
  lane.moveTo({ type: 'deferring' })
  t.throws(() => lane.finish({}), /while its entry is being written/)
  t.throws(() => lane.setEntry({}), /only a deferred lane/)
  lane.moveTo({ type: 'deferred' })
  t.throws(() => lane.moveTo({ type: 'deferring' }), /deferred once/)
})

t.test('a lane that runs or backs off always has a reason to wait', async t =>
  holds(
    t,
    ({ after }) =>
      (waitOf(after, 'rate-limit') !== undefined) === /running|backing-off/.test(after.phase.type),
  ),
)

const failures = fc.record({
  count: fc.integer({ min: 1, max: 40 }),
  postponed: fc.nat(40),
  kind: fc.constantFrom('call', 'postponed'),
  request: fc.constantFrom(undefined, 'park'),
  advice: fc.constantFrom(undefined, { never: 'permanent' }, { afterMs: 1 }, { afterMs: 60_000 }),
  leftMs: fc.constantFrom(Number.POSITIVE_INFINITY, 500, -5),
  onError: fc.constantFrom('retry', 'park', 'skip', 'stop'),
})

const decide = ({ count, postponed, request, onError, ...input }, isReleased = false) =>
  decideAfterFailure({
    ...input,
    isReleased,
    attempts: { count, postponed, request },
    afterFailure: (attempts, isParkRequested) =>
      isParkRequested ? 'park' : verdictOf({ onError, attemptsMax: 5, attempts }),
  })

t.test(
  'a failure of the cluster never skips, stops or parks an event, unless an operator asks for it',
  async t =>
    check(
      t,
      fc.property(
        failures,
        failure => decide({ ...failure, kind: 'postponed', request: undefined }).action === 'retry',
      ),
    ),
)

t.test('a released event that fails again is parked at once', async t =>
  check(
    t,
    fc.property(failures, failure => decide(failure, true).action === 'park'),
  ),
)

t.test('a retry waits at least 100 ms, unless the time to give up comes first', async t =>
  check(
    t,
    fc.property(failures, failure => {
      const { delayMs } = decide(failure)
      const leftMs = failure.kind === 'call' ? Math.max(0, failure.leftMs) : Number.POSITIVE_INFINITY
      return (
        delayMs >= Math.min(100, leftMs) &&
        delayMs <= Math.min(leftMs, failure.advice?.afterMs === 60_000 ? 60_000 : 30_000)
      )
    }),
  ),
)
