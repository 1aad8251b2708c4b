// `import --records` reports what it may have misread, because its events are permanent.
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { pathToFileURL } from 'node:url'
import t from 'tap'
import { silentLog } from '../../../src/core/log.ts'
import { createControlServer } from '../../../src/server/control-server.ts'
import { directoryOf } from '../../support/directory-of.ts'
import { runCli } from '../../support/memory-io.ts'
import { startMemoryNode } from '../../support/memory-node.ts'

const source = (name: string): string => pathToFileURL(join(import.meta.dirname, '../../../src', name)).href
const cwd = directoryOf(t)
mkdirSync(join(cwd, 'config/aggregates'), { recursive: true })
writeFileSync(
  join(cwd, 'config/aggregates/counter.ts'),
  `import { z } from '${source('zod.ts')}'
const standard = validate => ({ '~standard': { version: 1, vendor: 'test', validate } })
export default {
  type: 'counter',
  emptyState: {},
  eventSchemas: {
    Added: z.object({ by: z.number(), paidBy: z.string().optional() }),
    Noted: z.object({ note: z.string().optional() }),
    Planned: z.object({ title: z.string(), due: z.iso.date().nullable(), size: z.number().nullable(), note: z.string().nullish() }),
    Tagged: standard(value => (value.tag ? { value } : { issues: [{ path: ['tag'], message: 'required' }] })),
    Mailed: z.preprocess(data => ({ email: data.email.trim() }), z.object({ email: z.string() })),
    Broken: standard(() => { throw new Error('boom') }),
  },
  handle: () => [],
  apply: state => state,
}
`,
)
const node = await startMemoryNode(t)
mkdirSync(join(cwd, 'data'))
const server = await createControlServer({ node, socketPath: join(cwd, 'data/control.sock'), log: silentLog })
t.teardown(() => server.close())

const argv = (file: string, event: string) => [
  'import',
  file,
  '--records',
  '--type',
  'counter',
  '--event',
  event,
]
function importing(text: string, event: string, flags: readonly string[] = [], io = {}) {
  writeFileSync(join(cwd, 'rows.csv'), text)
  return runCli(cwd, [...argv('rows.csv', event), ...flags], io)
}
const warningsOf = async (text: string, event = 'Noted', ...flags: string[]) =>
  JSON.parse((await importing(text, event, ['--check', '--json', ...flags])).out).warnings ?? []
const dataOf = async (id: string) => (await node.loadEvents('counter', id)).map(({ data }) => data)
const terminal = (typed: string) => ({
  isTTY: true,
  stdin: Object.assign(Readable.from([`${typed}\n`]), { isTTY: true }),
})

t.test('a stray quote is reported with its line, and --no-quoting reads every row', async t => {
  const notes = { 10: '"call back after lunch', 90: 'wants a screen of 27"' }
  const rows = Array.from({ length: 100 }, (_, n) => `stray-${n}\t2026-01-05\t${notes[n] ?? 'nothing'}\n`)
  const table = `id\ttime\tnote\n${rows.join('')}`
  t.match(await importing(table, 'Noted', ['--check']), {
    code: 2,
    out: 'rows.csv has 20 records and 1 warning',
    err: /^warning: line 12: a quote opens a cell that contains 80 more lines that look like rows\..*--no-quoting\n$/,
  })
  t.strictSame(await importing(table, 'Noted', ['--no-quoting']), {
    code: 0,
    out: '100 records from rows.csv: 100 events written\n',
    err: '',
  })
  t.strictSame(await dataOf('stray-10'), [{ note: notes[10] }])
  t.match(await runCli(cwd, ['import', 'rows.csv', '--no-quoting']), { code: 2, err: /needs --records/ })
})

for (const [what, table, line] of [
  ['in the first column', 'note,id,time\n"a,x,2026-01-05\nb",y,2026-01-06\n', 2],
  ['in a file with local dates', 'id;time;note\nx;25.01.2026;"a\ny;26.01.2026;27"\n', 2],
  ['after a cell of two lines', 'id,time,a,note\r\n\r\nx,1 Mar 2026,"1\r\n2","b\r\ny,2 Mar 2026,3,c"\r\n', 4],
  ['in the header', 'id,time,"note\nx,2026-01-05,a"\ny,2026-01-06,b\n', 1],
] as const)
  t.test(`a stray quote ${what} is found`, async t => {
    t.match(await warningsOf(table), [{ kind: 'merged-rows', line }])
  })

t.test('a stray quote is named even if it leads to an error', async t => {
  t.match(await importing('id,time,a,b\nx,2026-01-05,1,"2\ny,2026-01-05,3",4\n', 'Noted'), {
    code: 2,
    err: /^warning: line 2: a quote opens.*column 5, which has no name/s,
  })
  t.match(await importing('id,time,note\nx,2026-01-05,"a\ny,2026-01-05,27" wide\n', 'Noted'), {
    code: 2,
    err: /line 2: a quote opens a cell and is not closed.*--no-quoting/,
  })
  t.match(await importing('id,time,note\nx,2026-01-05,a\ny,2026-01-05,"b\nz,2026-01-05,c\n', 'Noted'), {
    code: 2,
    err: /line 3: a quote opens a cell and is not closed.*--no-quoting/,
  })
})

t.test('text of several lines is no reason for a warning', async t => {
  const note = '"Ann Lee\nBuilding A, Room 12\n2026-01-05\nDear Bob, thanks"'
  t.strictSame(await warningsOf(`id,time,note,\nx,2026-01-05,${note}\n`), [])
  t.strictSame(await warningsOf(`time,id,note\n2026-01-05,x,${note}\n`), [], 'a date alone is no row')
})

t.test('rows that lack cells are reported, once also if the file is searched for a format', async t => {
  const table = `id,time,a,b\n${'x,01/02/2026,1,2\n'.repeat(1100)}y,25/02/2026,"5,7"\nz,25/02/2026\n`
  t.match(await warningsOf(table), [{ kind: 'short-rows', line: 1102, message: /^2 rows have fewer cells/ }])
})

t.test('the flags that a warning prints correct headers in capitals', async t => {
  const table = 'ID,TIME,BY,PAID BY\ncaps,2026-01-05,1,\ncaps,2026-01-06,2,ann\n'
  const { code, err } = await importing(table, 'Added', ['--check'])
  t.equal(code, 2)
  t.match(err, /Map the columns with --column by:=BY --column 'paidBy=PAID BY'\n/)
  t.match(err, /error: line 2: Added has invalid data: by: .*\(1 later record is invalid too\)/)
  t.match(await importing(table, 'Added', ['--column', 'by:=BY', '--column', 'paidBy=PAID BY']), {
    err: /^$/,
  })
  t.strictSame(await dataOf('caps'), [{ by: 1 }, { by: 2, paidBy: 'ann' }])
})

t.test('a misspelt field is found in every kind of schema and file', async t => {
  const optional = await warningsOf('id,time,Note\nx,2026-01-05,a\n')
  t.match(optional, [{ kind: 'misspelt-fields', line: 2, message: /--column note=Note$/ }])
  t.match(await importing('id,time,TAG:=\nx,2026-01-05,1\n', 'Tagged', ['--check']), {
    err: '--column tag:=TAG:=',
  })
  const json = '{"id":"x","time":"2026-01-05","data":{"NOTE":"a"}}'
  t.match(await warningsOf(json), [{ message: /"NOTE" instead of note\. Correct the names in the file$/ }])
  t.strictSame(await warningsOf('id,time,note,NOTE\nx,2026-01-05,a,b\n'), [], 'both may be meant')
})

t.test('a check fails for a schema only if it throws for a real record', async t => {
  const table = 'id,time,email\nx,2026-01-05,ann@example.org\n'
  t.match(await importing(table, 'Mailed', ['--check']), { code: 0, err: /^$/ })
  t.match(await importing(table, 'Broken', ['--check', '--json']), { code: 1, err: 'AGGREGATE_FAILED' })
})

const doubtful = (id: string): string => `id,time,NOTE\n${id},2026-01-05,a\n`
const pipe = (text: string) => ({
  isTTY: true,
  stdin: Object.assign(Readable.from([Buffer.from(text)]), { isTTY: true }),
})

t.test('a script needs --yes, gets the warnings, and nothing is renamed', async t => {
  for (const flags of [[], ['--json']])
    t.match(await importing(doubtful('script'), 'Noted', flags), {
      code: 2,
      err: /nothing was imported.*--yes/,
    })
  t.strictSame(await dataOf('script'), [])
  const { code, out, err } = await importing(doubtful('script'), 'Noted', ['--json', '--yes'])
  t.equal(code, 0)
  t.match(JSON.parse(out), { appended: 1, warnings: [{ kind: 'misspelt-fields' }] })
  t.match(err, /^warning: the file spells.*\n$/)
  t.strictSame(await dataOf('script'), [{ NOTE: 'a' }])
  t.match(await importing(doubtful('elsewhere'), 'Noted', ['--config', 'data']), { code: 0, err: /^$/ })
})

t.test('one invalid record refuses all, from a file or a pipe', async t => {
  const table = 'id,time,by:=\nvalid,2026-01-05,1\ninvalid,2026-01-06,\n'
  const refusal = { code: 2, err: /line 3: Added has invalid data/ }
  t.match(await importing(table, 'Added', ['--yes']), refusal)
  t.match(await runCli(cwd, argv('-', 'Added'), pipe(table)), refusal)
  t.match(await importing('id,time\nvalid,2026-01-05\n', 'Broken'), { code: 1, err: /boom/ })
  t.strictSame(await dataOf('valid'), [])
})

t.test('piped input gets the warnings, and needs --yes too', async t => {
  const err = /warning: the file spells/
  t.match(await runCli(cwd, argv('-', 'Noted'), pipe(doubtful('piped'))), { code: 2, err })
  t.strictSame(await dataOf('piped'), [])
  t.match(await runCli(cwd, [...argv('-', 'Noted'), '--yes'], pipe(doubtful('piped'))), { code: 0, err })
  t.strictSame(await dataOf('piped'), [{ NOTE: 'a' }])
})

t.test('on a terminal, doubtful records need a confirmation', async t => {
  t.match(await importing(doubtful('asked'), 'Noted', [], terminal('no')), {
    code: 2,
    err: /Import 1 record in spite of 1 warning\?.*nothing was imported/s,
  })
  t.strictSame(await dataOf('asked'), [])
  t.match(await importing(doubtful('asked'), 'Noted', [], terminal('import')), { code: 0 })
  t.strictSame(await dataOf('asked'), [{ NOTE: 'a' }])
  t.match(await importing(doubtful('unasked'), 'Noted', ['--yes'], terminal('no')), { code: 0 })
  t.match(await importing('id,time,by:=\nfine,2026-01-05,1\n', 'Added', [], terminal('no')), { code: 0 })
})

t.test('an empty cell is null where the schema requires the field and accepts null', async t => {
  const table = (id: string, title: string) => `id,time,title,due,size:=,note\n${id},2026-01-05,${title},,,\n`
  for (const dialect of ['plain', 'postgres-csv']) {
    t.match(await importing(table(dialect, 'Tidy'), 'Planned', ['--dialect', dialect]), { code: 0 })
    t.strictSame(await dataOf(dialect), [{ title: 'Tidy', due: null, size: null }])
  }
  t.match(await importing(table('untitled', ''), 'Planned'), { code: 0 })
  t.strictSame(await dataOf('untitled'), [{ title: '', due: null, size: null }])
  t.match(
    await importing(table('null', ''), 'Planned', ['--dialect', 'postgres-csv']),
    { code: 2, err: /The cell of title is empty/ },
    'NULL is no empty string',
  )
  t.match(
    await importing('id,time,title\nx,2026-01-05,Tidy\n', 'Planned'),
    { code: 2, err: /due: / },
    'no column',
  )
})

t.test('--check fails exactly if the import does', async t => {
  const rows = (note: string) => `id,time,note\nsmall,2026-01-05,a\nlarge,2026-01-06,${note}\n`
  for (const [table, err] of [
    [rows('x'.repeat(1_100_000)), /line 3: event 1 has 1100011 bytes of data; allowed: 1048576/],
    [`id,time,x:=\nsmall,2026-01-05,${'['.repeat(1001)}${']'.repeat(1001)}\n`, /line 2: .*nested too deeply/],
    ['', /the file is empty/],
    [`${rows('b')}short,2026-01-07\n`, /fewer cells than the header/],
  ] as const)
    for (const flags of [['--check'], []]) t.match(await importing(table, 'Noted', flags), { code: 2, err })
  t.strictSame(await dataOf('small'), [])
  t.match(await importing('id,time,note\nshort,2026-01-07\n', 'Noted', ['--check', '--yes']), { code: 0 })
})
