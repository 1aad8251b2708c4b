// Compound durations, Temporal values, single and conditional actions mean what their plainer forms mean.
import t from 'tap'
import { parseDuration } from '../../../src/cli/arguments/parse-arguments.ts'
import { durationMs, parseDelay } from '../../../src/core/text/delay.ts'
import { after, at, defineAggregate, defineProcess, end, every, send } from '../../../src/index.ts'
import { valueKinds } from '../../../src/options/setting-values.ts'
import {
  adviceOf,
  RetryAfterError,
  resolveRetryAfter,
} from '../../../src/readers/reactions/lane/call-errors.ts'
import { given, givenProcess } from '../../../src/testing/index.ts'

const hourMs = 3_600_000
const ring = (id: string) => send('bell', id, { type: 'Ring' })
const instant = Temporal.Instant.from('2026-03-01T11:00Z')
const zoned = instant.toZonedDateTimeISO('Europe/Berlin')

const reacting = (react: () => unknown) =>
  givenProcess(defineProcess({ name: 'p', correlate: () => 'i', emptyState: {}, react } as never)).when([
    { aggregate: { type: 'order', id: 'o' }, type: 'Placed', data: {} },
  ])

t.test('a duration may have weeks, several units, or come from Temporal', async t => {
  for (const [duration, ms] of [
    ['1w', 168 * hourMs],
    ['2d12h', 60 * hourMs],
    ['1m30s', 90_000],
    ['1m5ms', 60_005],
    ['PT15M', 900_000],
    [Temporal.Duration.from({ weeks: 1, days: 1, hours: 1 }), 193 * hourMs],
    [Temporal.Duration.from({ milliseconds: 1100 }), 1100],
    [new Temporal.Duration(), 0],
  ] as const)
    t.equal(parseDelay(duration), ms, String(duration))
  const withoutLength = [{ months: 1 }, { years: 1 }, { hours: -1 }].map(one => Temporal.Duration.from(one))
  for (const wrong of ['12h2d', '1h1h', '1h30', 'P', 'PT', 'P1DT', instant, ...withoutLength])
    t.throws(() => parseDelay(wrong), { code: 'INVALID_ARGUMENT' }, String(wrong))
})

t.test('timers, retention, options and flags take these durations', async t => {
  const week = Temporal.Duration.from({ weeks: 1 })
  t.same(after(week, ring('a'), { skipAfter: '1h30m' }), after('7d', ring('a'), { skipAfter: '90m' }))
  t.same(at(instant, ring('a'), { late: week }), at(instant, ring('a'), { late: '7d' }))
  for (const when of [week, '1w', '6d24h'])
    t.same(every(when, ring('a'), { name: 'n' }).every, { everyMs: 168 * hourMs })
  const { keepFor } = defineProcess({
    name: 'p',
    correlate: () => 'i',
    emptyState: {},
    react() {},
    keepFor: week,
  })
  t.equal(durationMs(keepFor), 168 * hourMs)
  t.equal(valueKinds.duration.parse('1w12h'), 180 * hourMs)
  t.equal(parseDuration('--timeout', '1m30s'), 90_000)
})

t.test('a date may come from Temporal, also as the string in an event', async t => {
  const plain = at('2026-03-01T11:00Z', ring('a'))
  for (const date of [instant, zoned, zoned.toJSON(), zoned.withCalendar('hebrew')]) {
    t.same(at(date, ring('a')), plain)
    t.same(at(date, ring('a'), { timeZone: 'Asia/Tokyo' }), plain, 'its own offset counts')
  }
  t.same(at(zoned.toPlainDateTime(), ring('a'), { timeZone: 'Europe/Berlin' }).moment, plain.moment)
  t.throws(() => at('2026-03-01T12:00[Europe/Berlin]', ring('a')), { code: 'INVALID_ARGUMENT' })
  const clock = defineAggregate({
    type: 'clock',
    emptyState: {},
    handle: (_state, _command, { time }) => ({ type: 'Read', data: { time } }),
    apply: state => state,
  })
  given(clock)
    .when({ type: 'Read' }, { time: zoned })
    .then({ type: 'Read', data: { time: '2026-03-01T11:00:00.000Z' } })
})

t.test('a retry can be timed with Temporal', async t => {
  const resolved = (when: ConstructorParameters<typeof RetryAfterError>[0]) =>
    adviceOf(resolveRetryAfter(new RetryAfterError(when), instant.epochMilliseconds - hourMs))
  for (const when of [instant, zoned, Temporal.Duration.from({ hours: 1 })])
    t.match(resolved(when), { afterMs: hourMs })
})

t.test('react may return one action, and an action may be conditional', async t => {
  reacting(() => ring('a')).then(ring('a'))
  reacting(() => end()).thenEnded('i')
  reacting(() => ({ state: { n: 1 }, do: ring('a') })).then(ring('a'))
  for (const isDue of [false, null, undefined, 0, '']) {
    reacting(() => [isDue && ring('a'), ring('b')]).then(ring('b'))
    reacting(() => isDue && ring('a')).then([])
  }
  reacting(() => after('1h', [false, ring('a')]))
    .after('1h')
    .then(ring('a'))
  reacting(() => after('1h', [false]))
    .after('1h')
    .then([])
  t.throws(() => reacting(() => [true]), /an action: found true/)
  t.throws(() => reacting(() => ({ type: 'paid' })), /it returned type; allowed: state, do/)
})

t.test('CET has daylight saving time, and the advice for an ambiguous name fits that name', async t => {
  const inJuly = (timeZone: string) => reacting(() => at('2026-07-01T12:00', ring('a'), { timeZone }))
  inJuly('CET').after('181d9h59m').then([]).after('1m').then(ring('a'))
  t.throws(() => inJuly('EST'), /such as America\/New_York/)
  t.throws(() => inJuly('JST'), /such as Asia\/Tokyo/)
  t.throws(() => inJuly('BST'), /such as Europe\/London/)
})
