// What surrounds a call of user code: its cause, its advice on retries, and its status.
import t from 'tap'
import { becauseOf, withCause } from '../../../src/readers/reactions/cause.ts'
import { sumCallStatus } from '../../../src/readers/reactions/concurrent/call-status.ts'
import {
  adviceOf,
  RetryAfterError,
  resolveRetryAfter,
} from '../../../src/readers/reactions/lane/call-errors.ts'

t.test('a command gets the cause and the trace of the running call, but not of a settled one', async t => {
  const event = { id: 'order/a/1', commandId: 'c', metadata: { traceparent: 'of the event' } }
  const cause = { 'glyn.causationId': 'order/a/1', correlationId: 'c' }
  const send = () => withCause({}, 'invoice')
  t.strictSame(await becauseOf({ event: { ...event, metadata: {} } }, send), cause)
  t.strictSame(await becauseOf({ event }, send), { ...cause, traceparent: 'of the event' })
  t.strictSame(await becauseOf({ event, traceparent: 'own' }, send), { ...cause, traceparent: 'own' })
  const settled = Promise.withResolvers()
  const targets = []
  const onSent = type => targets.push(type)
  const [, late] = await becauseOf({ event, onSent }, () => [send(), settled.promise.then(send)])
  settled.resolve()
  t.strictSame([await late, targets], [{}, ['invoice']])
})

t.test('a time to retry is a delay, seconds or a date, and anything else leaves the backoff', async t => {
  const adviceFor = when => adviceOf(resolveRetryAfter(new RetryAfterError(when), 1000))
  for (const when of ['30s', ' 30', 30, new Date(31_000), new Date(31_000).toUTCString()])
    t.same(adviceFor(when), { afterMs: 30_000 })
  for (const when of ['2.5', 2.5, '1970-01-01T00:00:03.500Z', '1970-01-01T01:00:03.500+01:00'])
    t.same(adviceFor(when), { afterMs: 2500 })
  for (const when of [null, '2030-01-01T00:00:00', 'soon', '0', new Date(0), Object.create(null)])
    t.equal(adviceFor(when), undefined)
})

t.test('the status adds up the partitions, and omits what does not apply', async t => {
  t.strictSame(sumCallStatus([{ waitsForServer: true, waits: {}, failedAttempts: 0, fanOuts: [] }]), {})
  t.strictSame(sumCallStatus([{}, { pausedBy: 'operator' }]), { pausedBy: 'operator' })
  const statusOf = (count, fanOuts) => ({
    pausedBy: 'restore',
    waitsForServer: true,
    waitsFor: 'retry-list',
    failedAttempts: 4,
    calls: { running: count, waiting: count, deferred: count },
    waits: { call: count },
    fanOuts: Array(fanOuts).fill({ startedAt: '2026' }),
  })
  t.strictSame(sumCallStatus([statusOf(1, 15), {}, statusOf(2, 15)]), statusOf(3, 20))
})
