// Deadlines and retries of the calls that commands make to an archive, on virtual time.
import t from 'tap'
import type { Clock } from '../../../src/core/clock.ts'
import { GlynError } from '../../../src/core/errors.ts'
import { type ObjectStore, permanentFailure } from '../../../src/features/archive/locations/object-store.ts'
import { withRetries } from '../../../src/features/archive/locations/retrying-store.ts'
import { pause } from '../../../src/time/waiting.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'
import { memoryPlace } from './some-archive.ts'

const content = Buffer.from('content')
const hang = (): Promise<never> => new Promise(() => {})
type Attempt = (call: { number: number; clock: Clock; onProgress: () => void }) => Promise<unknown>

/** Reads from a store that behaves as `attempt` says, for twenty virtual minutes. */
async function read(attempt: Attempt, signal = new AbortController().signal) {
  const clock = createManualClock()
  const signals: AbortSignal[] = []
  const messages: string[] = []
  const store: ObjectStore = {
    ...memoryPlace(),
    async read(_name, signal, { onProgress = () => {} } = {}) {
      await attempt({ number: signals.push(signal), clock, onProgress })
      return content
    },
  }
  let outcome: unknown = 'pending'
  withRetries(store, { clock, random: () => 1, onRetry: ({ message }) => messages.push(message) })
    .read('a', signal)
    .then(
      bytes => (outcome = bytes),
      error => (outcome = error),
    )
  for (let second = 0; second < 1200 && outcome === 'pending'; second += 1) {
    await new Promise(setImmediate)
    await clock.advance(1000)
  }
  return { outcome, signals, messages }
}

t.test('transient failures are retried with growing delays', async t => {
  const failures = [
    new GlynError('UNAVAILABLE', 'status 503'),
    Object.assign(new Error('stale'), { code: 'ESTALE' }),
  ]
  const { outcome, messages } = await read(async ({ number }) => {
    if (number <= failures.length) throw failures[number - 1]
  })
  t.equal(outcome, content)
  t.match(messages, [/^status 503\. Retrying in 1 s \(attempt 2 of 8\)/, /^stale\. Retrying in 2 s/])
})

t.test('a silent call is aborted and retried, also when it falls silent halfway', async t => {
  const { outcome, signals } = await read(async ({ number, clock, onProgress }) => {
    await pause(clock, 5000)
    if (number === 2) onProgress()
    if (number < 3) await hang()
  })
  t.equal(outcome, content)
  t.strictSame(
    signals.map(({ aborted }) => aborted),
    [true, true, false],
  )
})

t.test('a call that makes progress may take ten minutes', async t => {
  const { outcome, signals } = await read(async ({ clock, onProgress }) => {
    for (let chunk = 0; chunk < 60; chunk += 1) await pause(clock, 10_000).then(onProgress)
  })
  t.equal(outcome, content)
  t.equal(signals.length, 1)
})

t.test('permanent failures are not retried', async t => {
  for (const error of [
    permanentFailure('status 403'),
    Object.assign(new Error('denied'), { code: 'EACCES' }),
  ]) {
    const { outcome, signals } = await read(() => Promise.reject(error))
    t.equal(outcome, error)
    t.equal(signals.length, 1)
  }
})

t.test('the attempts are bounded', async t => {
  const { outcome, signals } = await read(hang)
  t.match(outcome, {
    code: 'TIMEOUT',
    message: /Reading a from memory:.*no response.*Gave up after 8 attempts/,
  })
  t.equal(signals.length, 8)
})

t.test('the signal ends a call that ignores it', async t => {
  const stop = new AbortController()
  const { outcome, signals } = await read(({ clock }) => {
    clock.after(1000, () => stop.abort('stopped'))
    return hang()
  }, stop.signal)
  t.equal(outcome, 'stopped')
  t.equal(signals.length, 1)
})
