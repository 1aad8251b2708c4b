// `import --records --dialect`. database-exports.json has the lines that PostgreSQL 15, MariaDB 10.11 and SQLite 3.40
// wrote for the same table, with the commands of docs/connect/import-records.md.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import t from 'tap'
import { readRecords } from '../../../src/cli/import/read-records.ts'
import { silentLog } from '../../../src/core/log.ts'
import { createControlServer } from '../../../src/server/control-server.ts'
import { directoryOf } from '../../support/directory-of.ts'
import { runCli } from '../../support/memory-io.ts'
import { startMemoryNode } from '../../support/memory-node.ts'

const exported = JSON.parse(readFileSync(join(import.meta.dirname, 'database-exports.json'), 'utf8'))
const notes = [
  '  padded  ',
  ' ',
  'two\nlines',
  'dos\r\nline\r',
  'a\tb',
  'C:\\new\\',
  '\\N',
  'NULL',
  '"quoted" 27"',
  'a,b;c|d',
  'Müller 😀',
  '\b\f\v',
  '\\.',
  't',
]

const cwd = directoryOf(t)
const node = await startMemoryNode(t)
mkdirSync(join(cwd, 'data'))
const server = await createControlServer({ node, socketPath: join(cwd, 'data/control.sock'), log: silentLog })
t.teardown(() => server.close())

function importing(text, ...flags) {
  writeFileSync(join(cwd, 'rows'), text)
  return runCli(cwd, ['import', 'rows', '--records', '--type', 'counter', '--event', 'Noted', ...flags])
}
const warningsOf = async (text, ...flags) =>
  JSON.parse((await importing(text, '--check', '--json', ...flags)).out).warnings ?? []

async function readBytewise(text, dialect) {
  const bytes = Readable.from([...Buffer.from(text)].map(byte => Buffer.of(byte)))
  const records = await Array.fromAsync(readRecords(bytes, { type: 'counter', event: 'Noted', dialect }))
  return records.map(({ events }) => events[0].data)
}

for (const [dialect, lines] of Object.entries(exported))
  t.test(`--dialect ${dialect} gives the events the values of the table`, async t => {
    const text = lines.map(line => line.replace(/^r\d+/, dialect)).join('\n')
    const columns = ['paid', 'amount', 'doc'].flatMap(name => ['--column', `${name}:=${name}`])
    t.match(await importing(text, '--dialect', dialect, ...columns), { code: 0, err: /^$/ })
    const [no, yes] = dialect.startsWith('postgres') ? [false, true] : [0, 1]
    const events = await node.loadEvents('counter', dialect)
    t.strictSame(
      events.map(({ data }) => data),
      [
        { paid: yes, amount: 1.125, doc: { a: 'x\ny' }, note: '' },
        { paid: no, amount: 0 },
        ...notes.map(note => (dialect === 'mysql' && note === 'NULL' ? {} : { note })),
      ],
    )
    t.equal(events[0]?.time, '2026-01-05T11:00:00.000Z')
    t.match((await importing(text, '--check')).err, '--dialect', 'without the option, the import names it')
  })

t.test('Windows line endings, empty lines and other separators keep NULL and empty text apart', async t => {
  for (const [dialect, text] of [
    ['sqlite', 'a;id;time;b\n"";x;2026-01-05;\n  \n;x;2026-01-05;""\n'],
    ['sqlite', 'a,id,time,b\r\n\r\n"",x,2026-01-05,\r\n,x,2026-01-05,""'],
    ['postgres-csv', '\ufeffa|id|time|b\n""|x|2026-01-05|\r\n|x|2026-01-05|""\n'],
    ['postgres-csv', 'a\tid\ttime\tb\n""\tx\t2026-01-05\t\n\n\t"x"\t2026-01-05\t""\n'],
    ['mysql', 'a\tid\ttime\tb\r\n\tx\t2026-01-05\tNULL\r\nNULL\tx\t2026-01-05\t\r\n'],
  ])
    t.strictSame(await readBytewise(text, dialect), [{ a: '' }, { b: '' }], JSON.stringify(text))
})

t.test('a BIT of MySQL is a boolean, and a NULL version is the default', async t => {
  const text = 'id\ttime\ta:=\tb:=\tversion\nx\t2026-01-05\t\x01\t\\0\tNULL\n'
  t.strictSame(await readBytewise(text, 'mysql'), [{ a: true, b: false }])
})

const tableOf = (delimiter, cell, time = '2026-01-05 11:00:00+01') =>
  `${['id', 'time', 'note'].join(delimiter)}\n${['x', time, cell].join(delimiter)}\n`

for (const [delimiter, cell, data, dialects] of [
  [',', '""', {}, 'postgres-csv or --dialect sqlite'],
  [',', ' a ', { note: 'a' }, 'postgres-csv'],
  ['\t', '\\N', { note: '\\N' }, 'postgres-text'],
  ['\t', '', {}, 'postgres-text'],
  ['\t', 'NULL', { note: 'NULL' }, 'mysql'],
  ['\t', 'a\\nb', { note: 'a\\nb' }, 'postgres-text or --dialect mysql'],
  ['\t', '"a"', { note: 'a' }, 'postgres-text or --dialect mysql'],
])
  t.test(`without a dialect, the cell [${cell}] keeps its reading and gets a warning`, async t => {
    const text = tableOf(delimiter, cell)
    t.strictSame(await readBytewise(text), [data])
    t.match(await warningsOf(text), [
      { kind: 'database-export', line: 2, message: `add --dialect ${dialects}.` },
    ])
    t.strictSame(await warningsOf(text, '--dialect', 'plain'), [])
  })

t.test('tables of spreadsheets and editors get no such warning', async t => {
  for (const text of [
    '"id","time","note"\n"x","2026-01-05",""\n',
    tableOf(', ', 'a'),
    tableOf(',', '"a,"",b"'),
    tableOf('\t', 'C:\\Users\\tom'),
    tableOf('\t', '', '2026-01-05 11:00:00'),
  ])
    t.strictSame(await warningsOf(text), [], JSON.stringify(text))
})

t.test('a file or a flag that does not fit the dialect is refused', async t => {
  for (const [text, flags, err] of [
    [tableOf(',', 't'), '--column paid:=note', /t is not read as a boolean.*--dialect postgres-csv/],
    [tableOf(',', 'a'), '--dialect oracle', /"oracle"; allowed: postgres-csv for/],
    [tableOf(',', 'a'), '--dialect sqlite --no-quoting', /omit --no-quoting/],
    [tableOf(',', '27"'), '--dialect sqlite', /line 2: an unquoted cell contains a quote/],
    [tableOf('\t', '\\N'), '--dialect mysql', /line 2: a cell contains \\N, which `mysql -B` does not write/],
    [tableOf('\t', 'a'), '--dialect sqlite', /separated by "\\t".*sqlite3 -csv -header/],
    [tableOf('|', 'a'), '--check', /separated by "\|".*sqlite3 -csv -header/],
    ['x\t2026-01-05\n', '--dialect postgres-text', /\(HEADER\)` writes a header/],
    ['{"id":"x"}', '--dialect mysql', /begins like JSON/],
  ])
    t.match(await importing(text, ...flags.split(' ')), { code: 2, err })
  t.match(await runCli(cwd, ['import', 'rows', '--dialect', 'mysql']), {
    code: 2,
    err: '--dialect needs --records',
  })
})

t.test('an unclosed quote names its own line, and no other', async t => {
  const start = 'id,time,a,b\r\nx,2026-01-05,"1\r\n2",\r\n\r\nx,2026-01-05,"3""\r\n4","open\r\n'
  const linesOf = async (...args) => (await importing(...args)).err.match(/(line|row) \d+/g)
  for (const rest of ['', 'y,2026-01-05,"",b\r\n\r\n', 'y,2026-01-05,"a",b\r\n'])
    for (const flags of [[], ['--dialect', 'sqlite']])
      t.strictSame(await linesOf(start + rest, ...flags), ['line 6'])
  t.strictSame(await linesOf(start + `${'y'.repeat(999)}\n`.repeat(4300)), ['line 6'], 'in a large file')
})

t.test('the control characters of a new sqlite3 shell are kept, or their loss is reported', async t => {
  // SQLite 3.53 wrote these for 'one' || char(13) || 'two' || char(27), with and without `-escape off`.
  const exact = 'id,time,note\r\nx,2026-01-05,"one\rtwo\x1b"\r\n'
  const escaped = 'id,time,note\r\nx,2026-01-05,"one^Mtwo^["\r\n'
  t.strictSame(await readBytewise(exact, 'sqlite'), [{ note: 'one\rtwo\x1b' }])
  t.strictSame(await warningsOf(exact, '--dialect', 'sqlite'), [])
  t.match(await warningsOf(escaped, '--dialect', 'sqlite'), [
    { kind: 'escaped-controls', line: 2, message: /\^M.*-escape off/ },
  ])
  t.strictSame(await warningsOf(escaped, '--dialect', 'postgres-csv'), [])
  t.strictSame(await warningsOf(tableOf(',', 'x^2 ^_^'), '--dialect', 'sqlite'), [])
  const manual = readFileSync(join(import.meta.dirname, '../../../docs/connect/import-records.md'), 'utf8')
  t.match(manual, '`sqlite3 -csv -header -escape off shop.db')
})
