// What an error says of a value that somebody gave.
import t from 'tap'
import { checkPositive } from '../../../src/api/input/check-arguments.ts'
import { showValue } from '../../../src/core/text/format.ts'

t.test('every value is shown, and no more of it than people read', async t => {
  t.equal(showValue({ a: 'ü' }), '{"a":"ü"}')
  t.equal(showValue(undefined), 'undefined')
  t.equal(showValue('x'.repeat(500), 10), '"xxxxxxxxx')
  t.equal(showValue(0n), 'the bigint 0')
  t.throws(() => checkPositive('limit', '5' as never), { message: /^limit is "5"; allowed/ })
  const itself: { self?: unknown } = {}
  itself.self = itself
  t.equal(showValue(itself), 'an object that is not JSON')
  t.throws(
    () => checkPositive('timeoutMs', 5n as never),
    { code: 'NON_POSITIVE_ARGUMENT', message: /^timeoutMs is the bigint 5; allowed/ },
    'JSON has no bigint',
  )
})
