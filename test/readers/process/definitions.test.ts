// The definitions and actions that a process manager may have, and the messages for all others.
import t from 'tap'
import {
  after,
  again,
  at,
  cancel,
  end,
  every,
  send,
  sortActions,
} from '../../../src/readers/process/actions.ts'
import { defineProcess } from '../../../src/readers/process/define-process.ts'

const code = 'INVALID_ARGUMENT'
const base = { name: 'p', correlate: () => 'i', emptyState: {}, react: () => [] }
const bill = send('account', 'ann', { type: 'Bill' })
const name = 'x'
const time = '2030-01-01T00:00:00Z'
const daily = options => every('08:00', bill, { name, ...options })

t.test('a definition is an object with an emptyState', async t => {
  for (const value of [undefined, null, 'p'])
    t.throws(() => defineProcess(value), { code, message: /the definition is .*allowed: an object/ })
  const { emptyState: _, ...rest } = base
  t.throws(() => defineProcess(rest), { code, message: /emptyState is/ })
})

t.test('an invalid field of a definition is refused by name', async t => {
  for (const [fields, message] of [
    ...[
      'name',
      'formerly',
      'filter',
      'order',
      'handlesRemoved',
      'startFrom',
      'backfill',
      'onError',
      'attempts',
      'correlate',
      'react',
      'restartOn',
      'rejected',
      'harmlessAfterEnd',
      'keepFor',
      'version',
    ].map(field => [{ [field]: 1.5 }, `${field} is 1.5`]),
    [{ harmlessAfterEnd: ['too_old'] }, /harmlessAfterEnd is .*rejections\?/],
    [{ harmlessAfterEnd: { rejections: 'too_old' } }, /harmlessAfterEnd is/],
    [{ harmlessAfterEnd: { codes: [] } }, /harmlessAfterEnd is/],
    [{ react: async () => [] }, /react is .*synchronous/],
    [{ onError: 'retry', attempts: 2 }, /attempts is 2/],
    [{ keepFor: '30d', restartOn: () => true }, /none together with restartOn/],
    [{ version: 2, migrations: [null] }, /migrations\[0\] is null/],
    [{ version: 2, migrations: [{ to: 2, state: {} }] }, /\.state is .*a function/],
  ])
    t.throws(() => defineProcess({ ...base, ...fields }), { code, message })
  for (const fields of [
    { keepFor: 'forever', restartOn: () => true },
    { keepFor: '30d', onError: 'park', attempts: 2, handlesRemoved: false },
  ])
    t.match(defineProcess({ ...base, ...fields }), fields)
})

t.test('an invalid argument of an action is refused by name', async t => {
  for (const [create, message] of [
    [() => send(null, 'ann', { type: 'Bill' }), /type/],
    [() => send('account', 'ann'), /send: command type/],
    [() => after('1m', []), /after: what to do/],
    [() => after('1m', [bill, end()]), /after: what to do/],
    [() => after('1m', again()), /the name of a timer/],
    [() => after('1m', bill, { name: 1 }), /the name of a timer/],
    [() => after('1m', bill, { skipAfter: '999ms' }), /after: skipAfter/],
    [() => cancel('#1.0'), /the name of a timer/],
    [() => at(new Date(Number.NaN), bill), /at: the date/],
    [() => at(time, bill, { late: 'soon' }), /at: late/],
    [() => at(time, bill, { timeZone: ['UTC'] }), /at: timeZone/],
    [() => every('1h', bill, {}), /the name of a timer/],
    [() => every(['08:00'], bill, { name }), /every: when/],
    [() => every(['1h'], bill, { name }), /every: when/],
    [() => every('1h', bill, { name, on: [1] }), /only with a time of day/],
    [() => daily({ catchUp: 1 }), /every: catchUp/],
    [() => daily({ keep: 1 }), /every: keep/],
    ...['monday', [], [0], [1.5], [32]].map(on => [() => daily({ on }), /every: on is/]),
    [() => sortActions(bill.command), /an action: found/],
    [() => sortActions([true]), /an action/],
    [() => sortActions([daily(), end()]), /together with end/],
    [() => sortActions([daily(), daily()]), /each name once/],
  ])
    t.throws(create, { code, message }, String(create))
})

t.test('an action has fields only for the options that were set', async t => {
  const timer = { type: 'after', delayMs: 0, name, sends: [bill] }
  const moment = { atMs: Date.parse(time), lateMs: 0 }
  t.strictSame(daily(), { ...timer, every: { time: '08:00', timeZone: 'UTC' } })
  t.strictSame(at(time, bill, { name, timeZone: 'Asia/Tokyo' }), { ...timer, moment })
})
