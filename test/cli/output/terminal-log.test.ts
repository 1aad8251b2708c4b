// How the records of the log look on a terminal, and that JSON logs are unaffected.

import { writeFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { mock } from 'node:test'
import { pathToFileURL } from 'node:url'
import { stripVTControlCharacters } from 'node:util'
import t from 'tap'
import { createStderrLog } from '../../../src/cli/output/stderr-log.ts'
import { hints, routine } from '../../../src/core/text/terminal-hints.ts'
import { createFolder, createMemoryIo } from '../../support/memory-io.ts'

function open({ cwd = '/app', level = 'info', isTTY = true, env = { NO_COLOR: '1' } } = {}) {
  const io = createMemoryIo(cwd, { isTTY, env })
  return {
    io,
    log: createStderrLog(io, { level }),
    screen: () => io.err().replaceAll(/^\d\d:\d\d:\d\d[+-]\d\d:\d\d /gm, ''),
  }
}

t.test('a routine record appears on a terminal only at the debug level, and always in JSON', async t => {
  const [quiet, debug, json] = [open(), open({ level: 'debug' }), open({ isTTY: false })]
  for (const { log } of [quiet, debug, json]) {
    log.info({ partitions: [1, 2], ...routine }, 'this node leads partition 1, 2')
    log.warn({ partitions: [1], ...routine }, 'this node no longer leads partition 1')
  }
  t.equal(quiet.screen(), 'warning: this node no longer leads partition 1\n')
  t.match(debug.screen(), /^this node leads partition 1, 2 partitions=1,2\n/)
  t.strictSame(Object.keys(JSON.parse(json.io.err().split('\n')[0])), ['level', 'time', 'partitions', 'msg'])
})

t.test('a field is shown only if the message lacks its value', async t => {
  const { log, screen } = open()
  log.warn(
    { query: 'top', file: '/app/top.ts', attempt: 3, error: 'no disk' },
    'query top: top.ts waits 30 s',
  )
  t.equal(screen(), 'warning: query top: top.ts waits 30 s attempt=3 error="no disk"\n')
})

t.test('quick work is reported by its result, and slow work also by its start', async t => {
  mock.timers.enable({ apis: ['setTimeout'] })
  try {
    const { log, screen } = open()
    log.info(hints({ subject: 'a', isStart: true }), 'a begins')
    log.info(hints({ subject: 'b', isStart: true }), 'b begins')
    log.info(hints({ subject: 'a' }), 'a is done')
    mock.timers.tick(3000)
    log.info(hints({ subject: 'b' }), 'b is done')
    t.equal(screen(), 'a is done\nb begins\nb is done\n')
  } finally {
    mock.timers.reset()
  }
})

t.test('an error of the application shows its source', async t => {
  const cwd = await createFolder(t)
  const file = join(cwd, 'top.ts')
  await writeFile(file, 'db.exec(`\n  create tabel top\n`)\nhelp(\u001b[2J)\n')
  await writeFile(join(cwd, 'secret.ts'), 'const password = 1\n')
  const frames = `\n    at run (${resolve('/x/node_modules/db/a.js')}:1:1)\n    at help (${pathToFileURL(file)}:1:4)\n    at ${pathToFileURL(file)}:4:1`
  const fields = { stack: `SqliteError: near "tabel"${frames}`, ...hints({ effect: 'It still answers.' }) }

  const plain = open({ cwd })
  plain.log.error(fields, 'near "tabel"')
  const expected = `error: near "tabel"
    at top.ts:1:4
    1 | db.exec(\`
    2 |   create tabel top
    3 | \`)
    called from top.ts:4:1
    It still answers.
`
  t.equal(plain.screen(), expected, 'with the whole SQL statement')

  const coloured = open({ cwd, env: {} })
  coloured.log.error(fields, 'near "tabel"')
  t.match(coloured.io.err(), '\u001b[31merror: \u001b[39m')
  t.equal(
    stripVTControlCharacters(coloured.io.err()).slice('00:00:00+00:00 '.length),
    expected,
    'colour changes no text',
  )

  const json = open({ cwd, isTTY: false })
  json.log.error(fields, 'near "tabel"')
  t.notMatch(json.io.err(), 'create tabel', 'a JSON log has no source')

  const forged = open({ cwd })
  const message = `no title\n    at x (${pathToFileURL(join(cwd, 'secret.ts'))}:1:1)\n12:00:00 all is well`
  forged.log.error({ stack: `Error: ${message}\n    at ${pathToFileURL(file)}:4:1` }, message)
  t.strictSame(
    forged.screen().split('\n').slice(1),
    ['    at top.ts:4:1', '    4 | help(\\u001b[2J)', '      | ^', ''],
    'the text of an event neither chooses the file nor starts a line',
  )
})

t.test('a syntax error is shown once, however many files import it', async t => {
  const cwd = await createFolder(t)
  const file = join(cwd, 'rules.ts')
  const { log, screen } = open({ cwd })
  const report = (label: string, frames = `    at ${file}:1:11`) =>
    log.error(hints({ stack: `Error\n${frames}`, effect: 'It waits.' }), `${label}: Expression expected`)
  await writeFile(file, 'const a = ;')
  for (const label of ['rules.ts', 'query top', 'handler mail']) report(label)
  t.strictSame(screen().split('\n'), [
    'error: rules.ts: Expression expected',
    '    at rules.ts:1:11',
    '    1 | const a = ;',
    '      |           ^',
    '    It waits.',
    'error: query top: the same error at rules.ts:1:11. It waits.',
    'error: handler mail: the same error at rules.ts:1:11. It waits.',
    '',
  ])
  await writeFile(file, 'const b = ;')
  report('query top')
  t.match(screen(), 'const b', 'a changed line is shown again')
  for (const label of ['one', 'two']) report(label, `    at f (${file}:1:11)\n    at g (node:vm:1:1)`)
  t.match(screen(), 'error: two: Expression expected', 'errors of running code are all shown')
})

t.test('at the debug level, a syntax error is shown in full for each file', async t => {
  const cwd = await createFolder(t)
  const file = join(cwd, 'rules.ts')
  await writeFile(file, 'const a = ;')
  const { log, screen } = open({ cwd, level: 'debug' })
  for (const label of ['query top', 'handler mail'])
    log.error(
      hints({ stack: `Error\n    at ${file}:1:11`, effect: 'It waits.' }),
      `${label}: Expression expected`,
    )
  t.match(screen(), 'error: handler mail: Expression expected\n    at rules.ts:1:11\n    1 | const a = ;')
})
