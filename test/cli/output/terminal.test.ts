// What people read on a terminal: tables, and text of users that stays text.
import { PassThrough } from 'node:stream'
import { stripVTControlCharacters } from 'node:util'
import t from 'tap'
import { createPaint, isWanted, write, writeData, writeJson } from '../../../src/cli/io.ts'
import { reportFailure } from '../../../src/cli/output/report-failure.ts'
import { createStderrLog } from '../../../src/cli/output/stderr-log.ts'
import { formatTable } from '../../../src/cli/output/table.ts'
import { GlynError } from '../../../src/core/errors.ts'
import { createMemoryIo } from '../../support/memory-io.ts'

const colours = { isTTY: true, env: { TERM: 'xterm' } }
/** Clears the screen, renames the window, and colours what follows; the last one is an escape sequence of one character. */
const rude = 'Ann\u001b[2J\u001b]0;hacked\u0007\u001b[32m\u009b31m\r'
const shown = 'Ann\\u001b[2J\\u001b]0;hacked\\u0007\\u001b[32m\\u009b31m\\r'

t.test('text of users is shown, and not obeyed; colours of our own are', async t => {
  const io = createMemoryIo('/', colours)
  await write(io.stdout, `${createPaint(io, io.stdout)('red', 'rejected')} ${rude}\n`)
  t.equal(io.out(), `\u001b[31mrejected\u001b[39m ${shown}\n`)
})

t.test('so are errors, whose lines do not look like ours', async t => {
  const io = createMemoryIo('/', colours)
  const error = new GlynError('UNKNOWN_QUERY', `no query ${rude}\nerror: all is lost`)
  await reportFailure(io, error, { isJson: false, command: 'query' })
  t.match(io.err(), `no query ${shown}\n  error: all is lost\n`)
})

t.test('and records of the log', async t => {
  const io = createMemoryIo('/', { isTTY: true, env: { NO_COLOR: '1' } })
  const log = createStderrLog(io, { level: 'info' })
  log.warn({ id: '\u001b[2J' }, `query failed: ${rude}\n12:00:00 all is well`)
  log.warn({ err: new Error('no\n12:00:00 all is well') }, 'it failed')
  t.notMatch(io.err(), /[^\P{Cc}\n]/u)
  t.notMatch(io.err(), /^12:00:00 all is well/m)
})

t.test('JSON stays what it was', async t => {
  const io = createMemoryIo('/')
  await writeJson(io.stdout, { name: `${rude}\n` })
  t.same(JSON.parse(io.out()), { name: `${rude}\n` })
})

t.test('data for a file or a program are written as they are', async t => {
  const file = createMemoryIo('/')
  await writeData(file.stdout, rude)
  t.equal(file.out(), rude)
  const terminal = createMemoryIo('/', colours)
  await writeData(terminal.stdout, rude)
  t.equal(terminal.out(), shown)
})

t.test(
  'columns are as wide as their text on a terminal, also in colour, in Chinese and with several lines',
  async t => {
    const io = createMemoryIo('/', colours)
    const paint = createPaint(io, io.stdout)
    const rows = [
      ['李雷', paint('yellow', 'open'), '1'],
      ['Zoë', ['a', 'bcdef'], '2'],
      ['🙂', '', ''],
    ]
    await write(io.stdout, formatTable(io, ['name', 'state', 'n'], rows))
    t.equal(
      stripVTControlCharacters(io.out()),
      'name  state  n\n李雷  open   1\nZoë   a      2\n      bcdef\n🙂\n',
    )
  },
)

t.test('a line break in a cell does not start a row', async t => {
  t.equal(formatTable(createMemoryIo('/'), ['name', 'n'], [['a\nb', '1']]), 'name  n\na\\nb  1\n')
})

t.test('no line of a stack trace starts at the margin', async t => {
  const io = createMemoryIo('/', { isTTY: true, env: { NO_COLOR: '1' } })
  const error = Object.assign(new Error('no'), { stack: 'forged\nforged\n forged' })
  createStderrLog(io, { level: 'info' }).warn({ err: error }, 'it failed')
  await reportFailure(io, error, { isJson: false, command: 'query' })
  t.same(io.err().match(/^ *forged$/gm), Array(6).fill('    forged'))
})

t.test('a table of a hundred thousand rows is there at once', async t => {
  const io = createMemoryIo('/')
  const rows = Array.from({ length: 100_000 }, (_, row) => [`account ${row}`, `${row * 3}`])
  const before = process.cpuUsage()
  t.match(formatTable(io, ['id', 'balance'], rows), /account 99999 {2}299997\n$/)
  // It took two minutes when each row was compared with the others.
  const { user, system } = process.cpuUsage(before)
  t.ok((user + system) / 1000 < 5000)
})

t.test('a prompt continues only if the user answers yes', async t => {
  const typed = (text: string | null) => {
    const stdin = Object.assign(new PassThrough(), { isTTY: true })
    if (text === null) stdin.end()
    else stdin.write(text)
    return createMemoryIo('/', { isTTY: true, stdin })
  }
  for (const [text, expected] of [
    ['n\n', false],
    ['what?\n', false],
    ['\n', false],
    [null, false],
    ['y\n', true],
    ['YES\n', true],
  ] as const)
    t.equal(await isWanted(typed(text), 'This drops it'), expected, JSON.stringify(text))

  const redirected = createMemoryIo('/', { stdin: Object.assign(new PassThrough(), { isTTY: true }) })
  await t.rejects(isWanted(redirected, 'This drops it'), { code: 'INVALID_ARGUMENT', message: /add --yes/ })
})
