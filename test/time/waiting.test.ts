// Waits of any length, deadlines that are kept, and attempts until one succeeds.
import { mock } from 'node:test'
import t from 'tap'
import { GlynError } from '../../src/core/errors.ts'
import {
  type Attempt,
  backoffMs,
  oncePerTurn,
  pause,
  type RetryOptions,
  repeat,
  retrying,
  sharingNext,
  startTimer,
  withDeadline,
  withHardDeadline,
  within,
} from '../../src/time/waiting.ts'
import { createManualClock, type ManualClock } from '../mesh/manual-clock.ts'

const day = 24 * 60 * 60 * 1000
const never = new Promise<never>(() => {})
const late = (): GlynError => new GlynError('TIMEOUT', 'too late')

t.test('a timer lasts longer than one of Node can', async t => {
  mock.timers.enable({ apis: ['setTimeout'] })
  t.teardown(() => mock.timers.reset())
  const fired: number[] = []
  startTimer(60 * day, () => fired.push(60))
  startTimer(1, () => fired.push(0))
  const cancel = startTimer(70 * day, () => fired.push(70))
  mock.timers.tick(1)
  t.strictSame(fired, [0])
  const passDays = (count: number): void => {
    for (let passed = 0; passed < count; passed += 1) mock.timers.tick(day)
  }
  passDays(59)
  t.strictSame(fired, [0])
  // The second and the third part begin at the end of a day here, and not in the middle of it.
  passDays(3)
  t.strictSame(fired, [0, 60])
  cancel()
  passDays(20)
  t.strictSame(fired, [0, 60], 'a timer that is cancelled in its last part stays silent')
})

t.test('a timer for a moment that has passed fires at once, without a warning of Node', async t => {
  const warnings: string[] = []
  const warned = (warning: Error): void => void warnings.push(warning.name)
  process.on('warning', warned)
  t.teardown(() => process.off('warning', warned))
  await new Promise<void>(resolve => startTimer(-1.8, resolve))
  // Warnings are told in a turn of their own.
  await new Promise(resolve => setImmediate(resolve))
  t.same(warnings, [])
})

t.test('what is repeated never overlaps, and ends when it is told', async t => {
  const clock = createManualClock()
  const runs: number[] = []
  const stop = repeat(clock, 100, async () => {
    runs.push(clock.now())
    await pause(clock, 50)
  })
  await clock.advance(400)
  t.strictSame(
    runs.map(at => at - (runs[0] ?? 0)),
    [0, 150, 300],
  )
  stop()
  await clock.advance(1000)
  t.equal(runs.length, 3)
  const cancel = repeat(clock, 100, () => {
    runs.push(0)
    if (runs.length === 5) cancel()
  })
  await clock.advance(1000)
  t.equal(runs.length, 5, 'also from within')
})

t.test('a pause ends with its time or with its signal', async t => {
  const clock = createManualClock()
  const leaving = new AbortController()
  const ended: string[] = []
  void pause(clock, 100).then(() => ended.push('time'))
  void pause(clock, 10_000, leaving.signal).then(() => ended.push('signal'))
  await clock.advance(99)
  t.strictSame(ended, [])
  await clock.advance(1)
  t.strictSame(ended, ['time'])
  leaving.abort()
  await clock.advance(0)
  t.strictSame(ended, ['time', 'signal'])
  await pause(clock, 10_000, leaving.signal)
})

t.test('what is asked for several times in a turn is done once, in the next one', async t => {
  const clock = createManualClock()
  let count = 0
  const act = oncePerTurn(clock, () => {
    count += 1
    if (count === 1) act()
  })
  act()
  act()
  t.equal(count, 0)
  await clock.advance(0)
  t.equal(count, 2, 'and again when that asks for it')
})

t.test('whoever asks while a question is under way shares the next one', async t => {
  const asked: PromiseWithResolvers<string>[] = []
  const ask = sharingNext((name: string) => {
    const question = Promise.withResolvers<string>()
    asked.push(question)
    return question.promise.then(answer => `${name} ${answer}`)
  })
  const first = ask('a')
  const others = [ask('b'), ask('c')]
  t.equal(asked.length, 1)
  asked[0]?.reject(new Error('no answer'))
  await t.rejects(first, { message: 'no answer' })
  await new Promise(setImmediate)
  asked[1]?.resolve('is told')
  t.same(await Promise.all(others), ['b is told', 'b is told'])
  t.equal(asked.length, 2)
})

t.test('within a time something happens, or it does not', async t => {
  const clock = createManualClock()
  t.equal(await within(clock, 100, Promise.resolve('there')), 'there')
  await t.rejects(within(clock, 100, Promise.reject(late())), { code: 'TIMEOUT' })
  const waiting = within(clock, 100, never)
  await clock.advance(100)
  t.equal(await waiting, undefined)
})

t.test('an action with a deadline gets a signal, and the reason of whoever ended it', async t => {
  const clock = createManualClock()
  const untilAborted = (signal: AbortSignal): Promise<never> =>
    new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)))
  const slow = withDeadline(clock, 100, untilAborted)
  slow.catch(() => {})
  await clock.advance(100)
  await t.rejects(slow, { message: 'the deadline passed' })
  const leaving = new AbortController()
  const left = withDeadline(clock, 100, untilAborted, leaving.signal)
  leaving.abort(new Error('the caller left'))
  await t.rejects(left, { message: 'the caller left' })
})

t.test('an action that ignores its signal is left alone after a hard deadline', async t => {
  const clock = createManualClock()
  let given: AbortSignal | undefined
  const act = (signal: AbortSignal): Promise<never> => {
    given = signal
    return never
  }
  const slow = withHardDeadline(clock, 100, act, { late })
  slow.catch(() => {})
  await clock.advance(100)
  await t.rejects(slow, { code: 'TIMEOUT' })
  t.match(given, { aborted: true, reason: { code: 'TIMEOUT' } })
  const leaving = new AbortController()
  const left = withHardDeadline(clock, 100, act, { late, outer: leaving.signal })
  leaving.abort(new Error('the caller left'))
  await t.rejects(left, { message: 'the caller left' })
  await t.rejects(withHardDeadline(clock, 100, act, { late, outer: leaving.signal }), {
    message: 'the caller left',
  })
  const throwing = (): never => {
    throw new Error('at once')
  }
  await t.rejects(withHardDeadline(clock, 100, throwing, { late }), { message: 'at once' })
  t.equal(await withHardDeadline(clock, 100, () => 'at once', { late }), 'at once')
})

t.test('waits between attempts double up to a bound, and spread', async t => {
  const backoff = { backoffMsMin: 10, backoffMsMax: 50 }
  t.strictSame(
    [1, 2, 3, 4, 1000].map(attempt => backoffMs(attempt, backoff)),
    [10, 20, 40, 50, 50],
  )
  t.equal(
    backoffMs(3, backoff, () => 0),
    20,
  )
})

/** Attempts that fail as `errors` say, one after the other, and then succeed. */
function attempts(clock: ManualClock, errors: readonly Error[], more: Partial<RetryOptions> = {}) {
  const made: (Attempt & { readonly atMs: number })[] = []
  const result = retrying(
    async attempt => {
      made.push({ ...attempt, atMs: clock.now() })
      const error = errors[made.length - 1]
      if (error !== undefined) throw error
      return 'done'
    },
    {
      clock,
      random: () => 1,
      backoff: { backoffMsMin: 100, backoffMsMax: 1000 },
      timeoutMs: 1000,
      ...more,
    },
  )
  result.catch(() => {})
  return { made, result }
}

const unreachable = new GlynError('PEER_UNREACHABLE', 'nobody')
const lost = new GlynError('OUTCOME_UNKNOWN', 'the connection broke')

t.test('after an attempt that may have arrived, all later ones are retries', async t => {
  const clock = createManualClock()
  const { made, result } = attempts(clock, [unreachable, lost, unreachable], { attemptMsMax: 800 })
  await clock.advance(1000)
  t.equal(await result, 'done')
  t.strictSame(made, [
    { atMs: 0, timeoutMs: 800, isRetry: false },
    { atMs: 100, timeoutMs: 800, isRetry: false },
    { atMs: 300, timeoutMs: 700, isRetry: true },
    { atMs: 700, timeoutMs: 300, isRetry: true },
  ])
})

t.test('the first attempt gets the whole timeout, even if the process stalls before it', async t => {
  const clock = createManualClock()
  let nowMs = 0
  const { made, result } = attempts({ ...clock, now: () => (nowMs += 2) }, [])
  await result
  t.match(made, [{ timeoutMs: 1000 }])
})

t.test('a last attempt that had hardly any time does not hide the reason', async t => {
  const noMajority = new GlynError('UNAVAILABLE', 'no majority')
  const late = new GlynError('TIMEOUT', 'no answer')
  const endOf = async (first: GlynError, timeoutMs: number): Promise<unknown> => {
    const clock = createManualClock()
    const { result } = attempts(clock, [first, late], { timeoutMs })
    await clock.advance(1000)
    return await result.catch((error: unknown) => error)
  }
  t.equal(await endOf(noMajority, 110), noMajority)
  t.equal(await endOf(noMajority, 290), late, 'one that had time is the reason')
  t.equal(await endOf(unreachable, 110), late, 'and so is the only one that may have arrived')
})

t.test('it ends with the last error where another attempt would come too late or cure nothing', async t => {
  const clock = createManualClock()
  const told: string[] = []
  const endless = attempts(
    clock,
    Array.from({ length: 99 }, () => lost),
    {
      onRetry: ({ code }) => told.push(code),
    },
  )
  await clock.advance(700)
  await t.rejects(endless.result, lost)
  t.equal(told.length, endless.made.length - 1)
  const refused = attempts(clock, [new GlynError('INVALID_ARGUMENT', 'no')])
  await t.rejects(refused.result, { code: 'INVALID_ARGUMENT' })
  const chosen = attempts(clock, [lost], { mayRetry: ({ code }) => code === 'PEER_UNREACHABLE' })
  await t.rejects(chosen.result, lost)
  const leaving = new AbortController()
  const left = attempts(clock, [lost, lost], { signal: leaving.signal })
  await clock.advance(0)
  leaving.abort(new Error('the caller left'))
  await t.rejects(left.result, { message: 'the caller left' })
  t.equal(left.made.length, 1)
})
