// Every error code is documented, and survives serialization. This file also generates docs/reference/errors.md.
import { readFileSync, writeFileSync } from 'node:fs'
import t from 'tap'
import { statusOfError, statusOfRejection } from '../../src/api/http/status-of-error.ts'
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
import { errorSummaries } from '../../src/server/openapi/error-summaries.ts'

const codes = Object.keys(errorTable) as ErrorCode[]
const docsPath = new URL('../../docs/reference/errors.md', import.meta.url)

/** The sections of the page, one per exit code. */
const sections = [
  [4, 'Temporary failures'],
  [2, 'Invalid calls and settings'],
  [5, 'Not found'],
  [6, 'Store failures'],
  [1, 'Other errors'],
] as const

const introduction = `# Errors

Every error has a stable code. Act on the code, because the wording of a message may change between releases.

In the library, the code is \`error.code\` of a \`GlynError\`. With \`--json\` and over HTTP, an error is
\`{"error":{"code","message","retryable","details"}}\`. A rejection by an aggregate is not an error but an [outcome](../build/commands.md#outcomes), with
HTTP status ${statusOfRejection} and exit code 3. \`glyn-node start\` has some [exit codes of its own](cli.md#exit-codes).

If the cause lies outside your code, the JSON also has the field \`fault\`. So do \`lastError\` of a reader and \`problemDetails\` in \`status\`. The cause comes from error codes,
so a text in an id, an event or one of your errors never changes it. Later releases may add values.

| \`fault\` | cause |
| --- | --- |
| \`descriptors\`, \`threads\`, \`memory\`, \`cpu\`, \`space\`, \`readOnly\`, \`vanished\`, \`owner\` | A [limit or fault of the machine](../runbooks/node-and-disk-faults.md#limits-of-the-machine). |
| \`timeout\` | A reader missed a deadline. |
| \`archive\`, \`source\` | Events could not be read from the archive, or from another source such as a member. |
| \`database\` | PostgreSQL is full or read-only, or the role lacks a privilege. |
| \`version\`, \`misfit\`, \`queue\` | A process manager waits for another version of its code, a stored instance does not fit its code, or the queue behind its parked event is full. |
| \`personal\` | A process manager has read a personal field. |

Only the temporary failures are \`retryable\`: the same call may succeed later. Retry them with exponential backoff. A command that failed with
such an error may have taken effect, so resend it [with the same command id, marked as a retry](../build/commands.md#retry).

Two HTTP statuses differ from the tables. A failed \`If-Match\` or \`If-None-Match\` header gives \`SEQUENCE_CONFLICT\` with status 412, and a wrong
content type gives \`INVALID_ARGUMENT\` with status 415. Once a stream or a batch has begun with status 200, errors arrive in its body.
`

function rowOf(code: ErrorCode): string {
  const { meaning, action, see } = errorSummaries[code]
  const advice = see === undefined ? action : `${action} See ${see}.`
  return `| \`${code}\` | ${statusOfError[code]} | ${meaning} | ${advice} |`
}

t.test(
  'docs/reference/errors.md gives each code with its HTTP status, whether to retry, and what to do',
  async t => {
    const tables = sections.flatMap(([exitCode, title]) => [
      `## ${title}: exit code ${exitCode}`,
      '',
      '| code | HTTP | meaning | what to do |',
      '| --- | --- | --- | --- |',
      ...codes.filter(code => errorTable[code].exitCode === exitCode).map(rowOf),
      '',
    ])
    t.equal(tables.filter(line => line.startsWith('| `')).length, codes.length, 'each code is in a section')
    t.strictSame(
      codes.filter(code => errorTable[code].retryable),
      codes.filter(code => errorTable[code].exitCode === 4),
      'exactly the temporary failures are retryable',
    )
    const expected = [introduction, ...tables].join('\n')
    if (process.env['UPDATE_DOCS'] === '1') writeFileSync(docsPath, expected)
    t.equal(
      readFileSync(docsPath, 'utf8'),
      expected,
      'the page is current; regenerate it with UPDATE_DOCS=1 node test/core/errors.test.ts',
    )
  },
)

t.test('every summary is a sentence, and what may be retried exits with 4', async t => {
  for (const code of codes) {
    const { retryable, exitCode } = errorTable[code]
    t.match(code, /^[A-Z][A-Z_]*[A-Z]$/)
    t.match(errorSummaries[code].meaning, /^[A-Z].*\.$/, code)
    t.match(errorSummaries[code].action, /^[A-Z].*\.$/, code)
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
