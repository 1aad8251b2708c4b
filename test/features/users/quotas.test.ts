// The counts and the queue of each user. `limits.slow.ts` shows them through HTTP.
import t from 'tap'
import { limitsOf } from '../../../src/features/users/define-users.ts'
import { createUserQuotas } from '../../../src/features/users/user-quotas.ts'
import { createUserTurns } from '../../../src/features/users/user-turns.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'

const limits = limitsOf({ limits: { requestsPerSecond: 10, burst: 2, watches: 2, concurrentRequests: 1 } })

t.test('a pause restores at most the burst, and a refused request is free', async t => {
  const clock = createManualClock()
  const quotas = createUserQuotas(clock)
  function retryAfterMs() {
    try {
      quotas.countRequest('ann', limits)
      return 0
    } catch (error) {
      return error.details.retryAfterMs
    }
  }
  for (const [pauseMs, expected] of [
    [0, [0, 0, 100, 100]],
    [130, [0, 70, 70]],
    [60_000, [0, 0, 100]],
  ]) {
    await clock.advance(pauseMs)
    t.same(expected.map(retryAfterMs), expected, `after ${pauseMs} ms`)
  }
})

t.test('a stream frees exactly one slot, however often it is ended', async t => {
  const quotas = createUserQuotas(createManualClock())
  const open = () => quotas.countStream('ann', limits)
  for (const round of ['at first', 'after all streams have ended']) {
    const [first, second] = [open(), open()]
    first()
    first()
    const third = open()
    t.throws(open, { code: 'OVERLOADED', details: { limit: 'watches' } }, round)
    second()
    third()
  }
})

/** `states` has the timeout that each request got when it started, or its error. */
function startTurns() {
  const clock = createManualClock()
  const inTurn = createUserTurns(clock)
  const states = {}
  function request(name, { user = 'ann', timeoutMs = 1000, signal } = {}) {
    const work = Promise.withResolvers()
    inTurn(user, limits, { timeoutMs, signal }, leftMs => {
      states[name] = leftMs
      return work.promise
    }).catch(error => {
      states[name] = error.details?.limit ?? error.message
    })
    return work
  }
  return { clock, states, request }
}

t.test('requests wait in order in a bounded queue, and get the rest of their time', async t => {
  const { clock, states, request } = startTurns()
  const [a, b, c] = ['a', 'b', 'c', 'd'].map(name => request(name))
  request('other', { user: 'bob' })
  await clock.advance(100)
  t.same(states, { a: 1000, d: 'concurrentRequests', other: 1000 })
  a.reject(new Error('failed'))
  await clock.advance(100)
  const e = request('e')
  for (const running of [b, c, e]) {
    running.resolve()
    await clock.advance(100)
  }
  request('f')
  t.same(states, { a: 'failed', b: 900, c: 800, d: 'concurrentRequests', e: 900, f: 1000, other: 1000 })
})

t.test('a request that stops waiting leaves the queue, and frees no turn', async t => {
  const { clock, states, request } = startTurns()
  const stop = new AbortController()
  const a = request('a')
  request('b', { timeoutMs: 50 })
  request('c', { signal: stop.signal })
  stop.abort(new Error('aborted'))
  await clock.advance(100)
  request('d')
  await clock.advance(100)
  a.resolve()
  await clock.advance(0)
  t.same(states, { a: 1000, b: 'concurrentRequests', c: 'aborted', d: 900 })
})

t.test('a turn that comes just as its request is aborted goes to the next request', async t => {
  const { clock, states, request } = startTurns()
  const stop = new AbortController()
  const a = request('a')
  request('b', { signal: stop.signal })
  request('c')
  a.resolve()
  stop.abort(new Error('aborted'))
  await clock.advance(0)
  t.same(states, { a: 1000, b: 'aborted', c: 1000 })
})
