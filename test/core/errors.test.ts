// The one table of errors: complete, documented, and the same on both sides of a wire.
import { readFileSync, writeFileSync } from 'node:fs'
import t from 'tap'
import { errorSummaries } from '../../src/core/error-summaries.ts'
import {
  type ErrorCode,
  errorTable,
  exitCodeOf,
  fromErrorBody,
  fullMessage,
  GlynError,
  hasCode,
  isErrorCode,
  isGlynError,
  toErrorBody,
} from '../../src/core/errors.ts'
import { toErrorText } from '../../src/plugin/error-text.ts'

const codes = Object.keys(errorTable) as ErrorCode[]
const docsPath = new URL('../../docs/errors.md', import.meta.url)

/** What to do, by exit code. */
const groups = [
  [4, 'Try again later'],
  [2, 'The call or a setting is wrong'],
  [5, 'It is not there'],
  [6, 'The store failed'],
  [1, 'Others'],
] as const

/** How to retry is said once. */
const summaryOf = (code: ErrorCode): string => errorSummaries[code].replace(/ Retry .*$/, '')

t.test('docs/errors.md has all of the table', async t => {
  const lists = groups.flatMap(([exitCode, what]) => {
    const rows = codes.flatMap(code =>
      errorTable[code].exitCode === exitCode ? [`| \`${code}\` | ${summaryOf(code)} |`] : [],
    )
    return [`## ${what}: exit code ${exitCode}`, '', '| code | means |', '| --- | --- |', ...rows, '']
  })
  t.equal(lists.filter(line => line.startsWith('| `')).length, codes.length, 'each code is in a group')
  const expected = [
    '# Errors',
    '',
    'In the library, the code is `error.code` of a `GlynError`. With `--json` and over HTTP, an error is',
    '`{"error":{"code","message","retryable","details"}}`. A rejection by an aggregate is no error, but an [outcome](commands.md#outcomes).',
    '`glyn-node start` has some [exit codes of its own](cli.md#exit-codes).',
    '',
    'Only the first ones are `retryable`: the same call may succeed later. Send a command again',
    '[with the same id, marked as a retry](commands.md#retry).',
    '',
    ...lists,
  ].join('\n')
  // Written anew with: UPDATE_DOCS=1 node test/core/errors.test.ts
  if (process.env['UPDATE_DOCS'] === '1') writeFileSync(docsPath, expected)
  t.equal(readFileSync(docsPath, 'utf8'), expected)
})

t.test('every summary is a sentence, and what may be retried exits with 4', async t => {
  for (const code of codes) {
    const { retryable, exitCode } = errorTable[code]
    t.match(code, /^[A-Z][A-Z_]*[A-Z]$/)
    t.match(errorSummaries[code], /^[A-Z].*\.$/, code)
    t.equal(exitCode === 4, retryable, `${code} exits with ${exitCode}`)
    t.equal(exitCodeOf(code), exitCode)
  }
})

t.test('an error survives the wire', async t => {
  for (const code of codes) {
    const error = new GlynError(code, 'what happened', { details: { n: 1 } })
    const body = JSON.parse(JSON.stringify(toErrorBody(error)))
    const again = fromErrorBody(body)
    t.ok(isGlynError(again))
    t.same(
      [again.code, again.message, again.retryable, again.details],
      [code, 'what happened', errorTable[code].retryable, { n: 1 }],
    )
  }
  t.notOk('details' in toErrorBody(new GlynError('TIMEOUT', 'late')))
})

t.test('a code of a newer version becomes INTERNAL, with its name in the text', async t => {
  const error = fromErrorBody({ code: 'FROM_THE_FUTURE', message: 'oh', retryable: true })
  t.same([error.code, error.message], ['INTERNAL', 'FROM_THE_FUTURE: oh'])
  t.equal(isErrorCode('toString'), false)
  t.equal(fromErrorBody({ code: 'constructor', message: 'oh', retryable: true }).code, 'INTERNAL')
})

t.test('what is not ours is INTERNAL', async t => {
  t.same(toErrorBody(new TypeError('x is not a function')), {
    code: 'INTERNAL',
    message: 'x is not a function',
    retryable: false,
  })
  t.same(toErrorBody('a text'), { code: 'INTERNAL', message: 'a text', retryable: false })
  t.same(toErrorBody(undefined).code, 'INTERNAL')
})

t.test('errors are recognised by code, also those of another copy of the package', async t => {
  const foreign = Object.assign(new Error('late'), { name: 'GlynError', code: 'TIMEOUT', retryable: true })
  t.ok(isGlynError(foreign))
  t.ok(hasCode(foreign, 'UNAVAILABLE', 'TIMEOUT'))
  t.notOk(hasCode(foreign, 'UNAVAILABLE'))
  t.notOk(isGlynError(Object.assign(new Error('x'), { code: 'TIMEOUT' })))
  t.notOk(isGlynError({ name: 'GlynError', code: 'TIMEOUT' }))
  const cause = new Error('below')
  t.equal(new GlynError('TIMEOUT', 'x', { cause }).cause, cause)
  t.notOk('cause' in new GlynError('TIMEOUT', 'x'))
})

const refused = (address: string) => new Error(`connect ECONNREFUSED ${address}`)

t.test('causes are said once, from the outside to the inside', async t => {
  const addresses = new AggregateError([refused('::1:80'), refused('127.0.0.1:80')])
  for (const [error, message] of [
    [
      new TypeError('fetch failed', { cause: refused('127.0.0.1:80') }),
      'fetch failed: connect ECONNREFUSED 127.0.0.1:80',
    ],
    [
      new TypeError('fetch failed', { cause: addresses }),
      'fetch failed: connect ECONNREFUSED ::1:80, connect ECONNREFUSED 127.0.0.1:80',
    ],
    [
      new Error('mail to ann: no such host', { cause: new Error('no such host') }),
      'mail to ann: no such host',
    ],
    [new Error('no mail', { cause: 'out of paper' }), 'no mail: out of paper'],
    [new GlynError('UNAVAILABLE', 'no node answers', { cause: new Error('inside') }), 'no node answers'],
    [new RangeError(''), 'RangeError'],
    ['just text', 'just text'],
  ] as const)
    t.equal(fullMessage(error), message)
  const round = new Error('round')
  round.cause = round
  t.equal(fullMessage(round), 'round')
  t.match(
    toErrorText(new TypeError('fetch failed', { cause: addresses })).message,
    /failed: connect ECONNREFUSED/,
  )
})
