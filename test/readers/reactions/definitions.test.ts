// What people write: delays, actions, definitions of handlers and processes, and what is refused, by name.
import t from 'tap'
import { defineAggregate } from '../../../src/core/aggregate/aggregate.ts'
import type { Command } from '../../../src/core/aggregate/command.ts'
import { parseDelay } from '../../../src/core/text/delay.ts'
import { defineHandler, normalizeHandler } from '../../../src/readers/handler/define-handler.ts'
import { after, at, cancel, end, send, sortActions } from '../../../src/readers/process/actions.ts'
import { defineProcess } from '../../../src/readers/process/define-process.ts'
import {
  dueId,
  inputId,
  outputId,
  passedOverId,
  rejectionId,
  settledId,
  waitedId,
} from '../../../src/readers/process/derived-id.ts'
import { defineQuery } from '../../../src/readers/query/define-query.ts'

const invalid = (message: RegExp) => ({ code: 'INVALID_ARGUMENT', message })

t.test('delays are whole numbers with a unit', async t => {
  for (const [text, ms] of [
    ['0ms', 0],
    ['500ms', 500],
    ['90s', 90_000],
    ['15m', 900_000],
    ['2h', 7_200_000],
    ['1d', 86_400_000],
    ['3650d', 315_360_000_000],
  ] as const) {
    t.equal(parseDelay(text), ms, text)
  }
  for (const wrong of [
    '15',
    '15 m',
    '1.5h',
    '-1s',
    '15min',
    '',
    'm',
    '3651d',
    '9999999999999ms',
    900,
    null,
  ]) {
    t.throws(() => parseDelay(wrong), invalid(/delay is .*; allowed: up to ten years, in whole numbers/))
  }
})

t.test('actions name what is wrong with them', async t => {
  const sent = send('order', 'o-1', { type: 'Cancel' })
  t.same(sent, {
    type: 'send',
    aggregate: { type: 'order', id: 'o-1' },
    command: { type: 'Cancel', data: {} },
  })
  t.throws(() => send('', 'o-1', { type: 'Cancel' }), invalid(/aggregate type is ""/))
  t.throws(() => send('glyn.reactions', '1', { type: 'Checkpoint' }), invalid(/does not begin with glyn\./))
  t.throws(() => send('order', 'o-1', { type: '' }), invalid(/command type is ""/))
  t.throws(() => after('15 minutes', sent), invalid(/delay is "15 minutes"/))
  t.throws(() => after('1s', []), invalid(/after: what to do/))
  t.throws(() => after('1s', end() as unknown as typeof sent), invalid(/after: what to do/))
  t.throws(() => after('1s', sent, { name: 'a/b' }), invalid(/name of a timer/))
  t.throws(() => after('1s', sent, { name: '__proto__' }), invalid(/name of a timer/))
  t.throws(() => cancel(''), invalid(/name of a timer/))
  t.throws(() => sortActions([{ type: 'sned' }]), invalid(/an action: found .*sned/))
  t.throws(() => sortActions('no'), invalid(/an action: found "no"/))
  t.equal(sortActions(Array(101).fill(sent)).sends.length, 101)
  t.throws(() => sortActions([after('1s', sent), end()]), invalid(/together with end/))
  const twice = [after('1s', sent, { name: 'x' }), after('2s', sent, { name: 'x' })]
  t.throws(() => sortActions(twice), invalid(/each name once/))
})

t.test('a handler is an object or a function', async t => {
  const handle = (): void => {}
  const whole = { name: 'mail', onError: 'retry', startFrom: 'now', timeoutMs: 30_000, filter: {} }
  t.match(normalizeHandler({ name: 'mail', handle }), whole)
  t.match(normalizeHandler(handle, 'mail'), whole, 'a function bears the name of its file')
  t.match(
    normalizeHandler(function mail() {}),
    whole,
    'or its own',
  )
  const wrong = (change: object) => () =>
    defineHandler({ name: 'mail', handle, ...change } as Parameters<typeof defineHandler>[0])
  t.throws(wrong({ name: 'Mail' }), invalid(/handler: name is "Mail"; allowed: lower-case/))
  t.throws(wrong({ handle: 'x' }), invalid(/handler: handle is "x"/))
  t.throws(wrong({ onError: 'hold' }), invalid(/onError is "hold"; allowed: retry, park, skip, stop/))
  t.match(normalizeHandler({ name: 'mail', handle, onError: 'park' }), { attempts: 10 })
  t.match(normalizeHandler({ name: 'mail', handle, onError: 'skip' }), { attempts: 5 })
  t.throws(wrong({ onError: 'park', attempts: 101 }), invalid(/attempts is 101; allowed: .* from 1 to 100/))
  t.throws(wrong({ attempts: 3 }), invalid(/attempts is 3; allowed: only with onError: 'park' or 'skip'/))
  t.throws(wrong({ startFrom: 'start' }), invalid(/startFrom is "start"; allowed: now, beginning/))
  t.throws(wrong({ timeoutMs: 0 }), invalid(/timeoutMs is 0/))
  t.throws(wrong({ filter: { types: [] } }), invalid(/filter\.types/))
  t.throws(() => normalizeHandler(7), invalid(/handler: the definition is 7/))
  t.throws(() => normalizeHandler(() => {}), invalid(/name is ""/))
})

t.test('a filter names its aggregates, and is kept by their types', async t => {
  const room = defineAggregate({
    type: 'room',
    emptyState: 0,
    handle: (_state, { data }: Command<'Clean', { by: string }>) => ({ type: 'Cleaned', data }),
    apply: state => state + 1,
  })
  const filter = { aggregates: [room], eventTypes: ['Cleaned'] } as const
  const named = { aggregateTypes: ['room'], eventTypes: ['Cleaned'] }
  t.strictSame(defineHandler({ name: 'h', filter, handle() {} }).filter, named)
  t.strictSame(defineQuery({ name: 'q', filter, handle() {} }).filter, named)
  const right = { name: 'p', correlate: () => null, emptyState: {}, react: () => undefined }
  t.strictSame(defineProcess({ ...right, filter }).filter, named)
  t.strictSame(send(room, 'r-1', { type: 'Clean', data: { by: 'ann' } }), {
    type: 'send',
    aggregate: { type: 'room', id: 'r-1' },
    command: { type: 'Clean', data: { by: 'ann' } },
  })
  for (const aggregates of [[], room, ['room'], [undefined]])
    t.throws(
      () => defineHandler({ name: 'h', filter: { aggregates } as never, handle() {} }),
      invalid(/^filter\.aggregates is .*; allowed: a list of at least one result of defineAggregate/),
    )
  const both = { aggregates: [room], aggregateTypes: ['room'] } as never
  t.throws(
    () => defineHandler({ name: 'h', filter: both, handle() {} }),
    invalid(/without aggregateTypes in the same filter/),
  )
})

t.test('a process names the field that is wrong', async t => {
  const right = { name: 'p', correlate: () => null, emptyState: {}, react: () => undefined }
  t.equal(defineProcess(right).name, 'p')
  const wrong = (change: object) => () => defineProcess({ ...right, ...change })
  t.throws(wrong({ name: 'a b' }), invalid(/process: name is "a b"/))
  t.throws(wrong({ correlate: undefined }), invalid(/correlate is missing/))
  t.throws(wrong({ react: 1 }), invalid(/react is 1/))
  t.throws(wrong({ rejected: {} }), invalid(/rejected is \{\}/))
  t.throws(wrong({ onError: 'skip' }), invalid(/onError is "skip"; allowed: park, retry/))
  t.throws(wrong({ onError: 'retry', attempts: 3 }), invalid(/attempts is 3; allowed: only with/))
  t.throws(wrong({ filter: { eventTypes: 'x' } }), invalid(/filter\.eventTypes is "x"/))
  const { emptyState: _, ...without } = right
  t.throws(() => defineProcess(without as typeof right), invalid(/emptyState is missing/))
})

t.test('nobody else defines aggregates of ours', async t => {
  const definition = { type: 'glyn.mine', emptyState: 0, handle: () => [], apply: (state: number) => state }
  t.throws(
    () => defineAggregate(definition),
    invalid(/type is "glyn\.mine"; allowed: .*reserved for glyn-node/),
  )
})

t.test('derived ids are the same for the same cause, others for others, and never too long', async t => {
  const long = 'x'.repeat(256)
  const ids = [
    inputId('p', 'order/o-1/1'),
    inputId('p', 'order/o-1/2'),
    inputId('q', 'order/o-1/1'),
    outputId('p', 'o-1', { sequence: 1, ordinal: 0 }),
    outputId('p', 'o-1', { sequence: 1, ordinal: 1 }),
    outputId('p', '0/o-1', { sequence: 1, ordinal: 1 }),
    rejectionId('p', 'o-1', { sequence: 1, ordinal: 0 }),
    dueId('p', 'o-1', { setBy: 1, name: 'pay' }),
    dueId('p', long, { setBy: 1, name: 'pay' }),
    waitedId('p', 'o-1', 1),
    passedOverId('p', 'o-1', 1),
    settledId('1', 'p', 1),
    dueId('p', long, { setBy: 2, name: 'pay' }),
    inputId('p', `order/${long}/1`),
  ]
  t.equal(new Set(ids).size, ids.length)
  for (const id of ids) t.ok(Buffer.byteLength(id) <= 256, id)
  t.equal(inputId('p', `order/${long}/1`), ids.at(-1))
})

t.test('dates of timers are dates', async t => {
  const sent = send('order', 'o-1', { type: 'Cancel' })
  const moment = { atMs: Date.UTC(2026, 2, 1, 11), lateMs: 0 }
  t.match(at('2026-03-01T12:00+01:00', sent), { type: 'after', delayMs: 0, moment })
  t.match(at(new Date(moment.atMs), sent, { late: '1h' }), { moment: { ...moment, lateMs: 3_600_000 } })
  const since = { time: '2026-02-28T11:00:00.000Z' }
  t.match(after('1d', sent, { since, name: 'x' }), { name: 'x', moment })
  t.throws(
    () => at('2026-02-30', sent),
    invalid(/at: the date is "2026-02-30", a day that does not exist; allowed/),
  )
  t.throws(
    () => at(new Date('x'), sent),
    invalid(/at: the date is a Date; allowed: a valid Date, a Temporal date, or a string/),
  )
  t.throws(() => at(Temporal.PlainTime.from('08:00'), sent), invalid(/the date is "08:00:00"; allowed/))
  t.throws(() => at('2026-03-01', []), invalid(/at: what to do: found \[\]; allowed: send/))
  t.throws(
    () => at('2026-03-01', sent, { late: 'ever' }),
    invalid(/late: found "ever"; allowed: .*"forever"/),
  )
  t.throws(
    () => after('1d', sent, { since: {} as never }),
    invalid(/after: since is missing; allowed: an event/),
  )
})
