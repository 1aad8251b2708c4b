// Arguments of commands as people type them.
import t from 'tap'
import { findNearest } from '../../../src/api/input/suggest.ts'
import {
  parseCount,
  parseDuration,
  parseMetadata,
  parsePairs,
} from '../../../src/cli/arguments/parse-arguments.ts'

t.test('key=text is a text, key:=json is JSON', async t => {
  const pairs = [
    'name=Ann Lee',
    'amount:=100',
    'empty=',
    'url=http://a:=b',
    'list:=[1,"2"]',
    'a:b=c',
    'gone:=null',
  ]
  t.strictSame(parsePairs(pairs), {
    name: 'Ann Lee',
    amount: 100,
    empty: '',
    url: 'http://a:=b',
    list: [1, '2'],
    'a:b': 'c',
    gone: null,
  })
  t.ok(Object.hasOwn(parsePairs(['__proto__:={"a":1}']), '__proto__'))
})

t.test('what is no pair or no JSON is named, with what is allowed', async t => {
  t.throws(() => parsePairs(['amount']), {
    code: 'INVALID_ARGUMENT',
    message: /"amount" is not a pair; allowed: key=text/,
  })
  t.throws(() => parsePairs(['=1']), { code: 'INVALID_ARGUMENT' })
  t.throws(() => parsePairs(['amount:=1o0']), {
    code: 'INVALID_ARGUMENT',
    message: /amount:= is "1o0".*not JSON/,
  })
  t.throws(() => parseMetadata(['user']), { code: 'INVALID_ARGUMENT', message: /"user"; allowed: key=text/ })
  t.throws(() => parseMetadata(['glyn.by=ann']), {
    code: 'INVALID_ARGUMENT',
    message: /do not begin with glyn/,
  })
})

t.test('a key has one value, and no blanks around it', async t => {
  t.strictSame(parsePairs(['amount :=100', 'tag=a', 'tag=a']), { amount: 100, tag: 'a' })
  const twice = {
    code: 'INVALID_ARGUMENT',
    message: /^tag is set twice, tag=a and tag=b; allowed: one value/,
  }
  t.throws(() => parsePairs(['tag=a', 'tag=b']), twice)
  t.throws(() => parseMetadata(['tag=a', 'tag=b']), twice)
})

t.test('JSON whose quotes a shell took away says so', async t => {
  const lost = /is not JSON.*PowerShell 5 and cmd\.exe, write each quote within an argument as \\"/
  for (const value of ['{by:1}', '[a,b]', "'{by:1}'"])
    t.throws(() => parsePairs([`data:=${value}`]), { code: 'INVALID_ARGUMENT', message: lost }, value)
  for (const value of ['{"by":1', '[1,2', '1o0'])
    t.throws(() => parsePairs([`data:=${value}`]), { message: /^(?!.*PowerShell).*is not JSON/ }, value)
})

t.test('durations and counts', async t => {
  t.strictSame(
    ['10', '10s', '500ms', '2m', '0.5'].map(text => parseDuration('--timeout', text)),
    [10_000, 10_000, 500, 120_000, 500],
  )
  for (const text of ['0', '-1', '11m', 'soon', '']) {
    t.throws(() => parseDuration('--timeout', text), { code: 'INVALID_ARGUMENT', message: /--timeout is/ })
  }
  t.equal(parseCount('--concurrency', '32', 64), 32)
  for (const text of ['0', '65', '1.5', 'x']) t.throws(() => parseCount('--concurrency', text, 64))
})

t.test('the nearest word is a slip away, not any word', async t => {
  const commands = ['OpenAccount', 'DepositMoney', 'WithDrawMoney', 'CloseAccount']
  t.equal(findNearest('depositmony', commands), 'DepositMoney')
  t.equal(findNearest('WithdrawMoney', commands), 'WithDrawMoney')
  t.equal(findNearest('Transfer', commands), null)
  t.equal(findNearest('x', []), null)
})
