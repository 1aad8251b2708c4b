// Any thrown value becomes readable text, and the conversion never throws.

import { runInNewContext } from 'node:vm'
import t from 'tap'
import { fullMessage } from '../../../src/core/errors.ts'
import { errorLocationOf } from '../../../src/core/failures/located-message.ts'
import { toErrorText } from '../../../src/plugin/error-text.ts'

const bare = (fields: object): object => Object.assign(Object.create(null), fields)
const wrapped = (cause: unknown): Error => new Error('the call failed', { cause })
const broken = (): never => {
  throw new Error('the getter is broken')
}

function revoked(): object {
  const { proxy, revoke } = Proxy.revocable({}, {})
  revoke()
  return proxy
}

function circular(): object {
  const value: Record<string, unknown> = { reason: 'declined' }
  value['self'] = value
  return value
}

const values: readonly (readonly [unknown, string])[] = [
  [{ status: 409, message: 'declined', retry() {}, request: {} }, 'declined (status: 409)'],
  [bare({ message: 'declined' }), 'declined'],
  [bare({ amount: 10n, at: new URL('http://127.0.0.1/pay') }), '{ amount: 10, at: http://127.0.0.1/pay }'],
  [
    { response: { data: { error: { message: 'no' } } } },
    '{ response: { data: { error: { message: "no" } } } }',
  ],
  [{ errors: [{ message: 'no' }, new Error('never')] }, '{ errors: [{ message: "no" }, "never"] }'],
  [{ message: 'invalid', errors: [{ message: 'no card' }] }, 'invalid: no card'],
  [{ code: 7, cause: new Error('declined') }, '{ code: 7 }: declined'],
  [new Map([['card', new Set(['expired'])]]), '{ card: ["expired"] }'],
  [new Response(null, { status: 503, statusText: 'Busy' }), '{ status: 503, statusText: "Busy" }'],
  [circular(), '{ reason: "declined", self: … }'],
  [{ status: 401, headers: { Authorization: 'Bearer 1' } }, '{ status: 401, headers: { Authorization: … } }'],
  [runInNewContext('new Error("outer", { cause: new Error("inner") })'), 'outer: inner'],
  [new AggregateError([wrapped('a'), 'b'], 'all were rejected'), 'all were rejected: the call failed: a, b'],
  [
    Object.assign(new Error('disposal'), { name: 'SuppressedError', suppressed: 'first', error: 'second' }),
    'disposal: first, second',
  ],
  [Object.assign(new Error(''), { code: 'ECONNRESET' }), 'Error (code: "ECONNRESET")'],
  [Object.assign(new Error(''), { message: { card: 'expired' }, stack: null }), '{ card: "expired" }'],
  [Object.defineProperty({ id: 1 }, 'message', { get: broken, enumerable: true }), '{ id: 1 }'],
  [Object.defineProperties(new Error('no'), { stack: { get: broken }, cause: { get: broken } }), 'no'],
  [{ id: 1, toString: broken }, '{ id: 1 }'],
  [revoked(), 'a value that cannot be read'],
  [Symbol('declined'), 'Symbol(declined)'],
  [TypeError, 'function TypeError'],
  [{}, 'an empty object'],
  [404, '404'],
  [new Error('order 14045 failed', { cause: 404 }), 'order 14045 failed: 404'],
]

t.test('a value reads the same when it is thrown, is a cause, or crosses threads', async t => {
  for (const [value, text] of values) {
    t.equal(fullMessage(value), text)
    t.equal(fullMessage(new Error('outermost', { cause: value })), `outermost: ${text}`)
    t.equal(structuredClone(toErrorText(value)).message, text)
    t.type(errorLocationOf(value), 'string')
  }
  t.strictSame([undefined, null, ''].map(fullMessage), ['undefined', 'null', 'no reason was given'])
})

t.test('the root cause survives a long chain and a long wrapper', async t => {
  let error: unknown = { message: 'declined' }
  for (let level = 1000; level > 0; level -= 1) error = new Error(`<${level}>`, { cause: error })
  t.equal(fullMessage(error), '<1>: <2>: <3>: <4>: (993 more causes): <998>: <999>: <1000>: declined')
  t.match(toErrorText(new Error('x'.repeat(100_000), { cause: 'declined' })).message, /x…: declined$/)
})

t.test('an endless or huge value gives a short text', async t => {
  const endlessCauses = (level: number): object => ({
    message: `level ${level}`,
    get cause() {
      return endlessCauses(level + 1)
    },
  })
  const endlessMembers = (): object => ({
    message: 'several',
    get errors() {
      return [endlessMembers(), endlessMembers()]
    },
  })
  const many = Array.from({ length: 100_000 }, (_, index) => index)
  for (const value of [endlessCauses(0), endlessMembers(), { many }, new AggregateError(many)])
    t.match(fullMessage(value), /^.{10,400}$/)
})

t.test('a location names the code of the user, also if the package is linked', async t => {
  const own = new URL('../../../src/core/errors.ts', import.meta.url)
  const stack = `Error: failed\n    at read (${own}:482:7)\n    at react (file:///app/config/billing.ts:12:3)`
  t.equal(errorLocationOf({ stack }), ' (billing.ts:12)')
})
