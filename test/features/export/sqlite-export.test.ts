// `export --format sqlite` and `sql --events`. The slower cases are in history-sql.system.ts.

import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import Sqlite from 'better-sqlite3'
import t from 'tap'
import { fromStoredJson } from '../../../src/core/json/json.ts'
import { silentLog } from '../../../src/core/log.ts'
import { exportToFile, exportToSqlite } from '../../../src/features/export/index.ts'
import { createControlServer } from '../../../src/server/control-server.ts'
import { createFolder, runCli } from '../../support/memory-io.ts'
import { startMemoryNode } from '../../support/memory-node.ts'
import { assertPrivate, needsPosix } from '../../support/platforms.ts'
import { someEvents, sourceOf } from './some-events.ts'

const all = { from: '', types: null, signal: new AbortController().signal }
const events = someEvents({ commands: 200 })

function select(file: string, statement: string): unknown[] {
  const db = new Sqlite(file, { readonly: true })
  try {
    return db.prepare(statement).all()
  } finally {
    db.close()
  }
}

t.test('the table has every event, and the summary is that of a text export', async t => {
  const folder = await createFolder(t)
  const file = join(folder, 'events.db')
  const progress: number[] = []
  const summary = await exportToSqlite(sourceOf(events), file, {
    ...all,
    onProgress: one => progress.push(one.events),
  })
  t.strictSame(
    select(file, 'select * from events'),
    events.map(event => ({
      aggregate_type: event.aggregate.type,
      aggregate_id: event.aggregate.id,
      sequence: event.sequence,
      event_type: event.type,
      version: event.version,
      time: event.time,
      data: JSON.stringify(event.data),
      metadata: JSON.stringify(event.metadata),
      command_id: event.commandId,
      log_partition: event.position.partition,
      log_index: event.position.index,
    })),
  )
  t.same(readdirSync(folder), ['events.db'])
  assertPrivate(t, file)
  t.same(progress, [200, 400, events.length])
  t.strictSame(
    summary,
    await exportToFile(sourceOf(events), join(folder, 'text'), { ...all, format: 'ndjson' }),
  )
  await t.rejects(exportToSqlite(sourceOf(events), file, all), /already exists/)
})

t.test('integers beyond 2^53 keep their digits', async t => {
  const file = join(await createFolder(t), 'events.db')
  const data = () => fromStoredJson('{"n":9007199254740993}')
  await exportToSqlite(sourceOf(someEvents({ commands: 1, data })), file, all)
  t.same(select(file, 'select distinct data from events'), [{ data: '{"n":9007199254740993}' }])
})

t.test('the time range includes its start and excludes its end', async t => {
  const file = join(await createFolder(t), 'events.db')
  await exportToSqlite(sourceOf(events), file, {
    ...all,
    sinceMs: 1_700_000_000_004,
    untilMs: 1_700_000_000_006,
  })
  t.same(select(file, 'select distinct time from events'), [
    { time: '2023-11-14T22:13:20.004Z' },
    { time: '2023-11-14T22:13:20.005Z' },
  ])
})

t.test('a failed or interrupted export leaves no file', async t => {
  const folder = await createFolder(t)
  const file = join(folder, 'events.db')
  await t.rejects(exportToSqlite(sourceOf(events, { after: 300 }), file, all), /lost/)
  const stop = new AbortController()
  setImmediate(() => stop.abort(new Error('stopped')))
  await t.rejects(exportToSqlite(sourceOf(events), file, { ...all, signal: stop.signal }), /stopped/)
  t.same(readdirSync(folder), [])
})

t.test('the part of a killed SQLite export is replaced, and that of a text export is kept', async t => {
  const file = join(await createFolder(t), 'events.db')
  writeFileSync(`${file}.part`, '{"export":{}}\n')
  await t.rejects(exportToSqlite(sourceOf(events), file, all), /is not part of a SQLite export/)
  t.ok(existsSync(`${file}.part`))
  writeFileSync(`${file}.part`, 'SQLite format 3\0 and half a page')
  await exportToSqlite(sourceOf(events), file, all)
  t.same(select(file, 'select count(*) as n from events'), [{ n: events.length }])
})

/** Returns the journal that a tool leaves behind if it is killed while it changes the file. */
function journalOfKilledTool(file: string, suffix: '-wal' | '-journal'): Buffer {
  const tool = new Sqlite(file)
  tool.pragma(suffix === '-wal' ? 'journal_mode = wal' : 'cache_size = 1')
  tool.exec(`${suffix === '-wal' ? '' : 'begin;'} update events set data = 'changed'`)
  const journal = readFileSync(`${file}${suffix}`)
  tool.close()
  return journal
}

for (const suffix of ['-wal', '-journal'] as const)
  t.test(`an export beside the ${suffix} file of its predecessor is refused`, async t => {
    const folder = await createFolder(t)
    const file = join(folder, 'events.db')
    await exportToSqlite(sourceOf(events), file, all)
    const journal = journalOfKilledTool(file, suffix)
    rmSync(file)
    const leave = (path = file): void => writeFileSync(`${path}${suffix}`, journal)
    const refusal = {
      code: 'INVALID_ARGUMENT',
      message: new RegExp(`events.db${suffix} is left from an earlier`),
    }
    const more = someEvents({ commands: 300 })

    await t.rejects(
      exportToSqlite(sourceOf(more), file, { ...all, onProgress: () => leave() }),
      refusal,
      'it appears meanwhile',
    )
    await t.rejects(
      exportToSqlite(sourceOf(more, { after: 0 }), file, all),
      refusal,
      'before any event is read',
    )
    t.same(readdirSync(folder), [`events.db${suffix}`])

    rmSync(`${file}${suffix}`)
    leave(`${file}.part`)
    await exportToSqlite(sourceOf(more), file, all)
    t.same(
      select(file, 'pragma integrity_check'),
      [{ integrity_check: 'ok' }],
      'one beside the partial file is harmless',
    )
    t.same(select(file, 'select count(*) as n from events'), [{ n: more.length }])
  })

t.test(
  'a tool that still has the deleted predecessor open cannot damage the new file',
  needsPosix('way to delete an open database'),
  async t => {
    const file = join(await createFolder(t), 'events.db')
    await exportToSqlite(sourceOf(events), file, all)
    const tool = new Sqlite(file)
    t.teardown(() => void tool.close())
    tool.pragma('journal_mode = wal')
    tool.prepare('select count(*) from events').get()
    rmSync(file)
    const more = someEvents({ commands: 300 })
    await exportToSqlite(sourceOf(more), file, all)
    tool.exec('delete from events')
    t.same(select(file, 'select count(*) as n from events'), [{ n: more.length }])
  },
)

t.test('a file that appears during an export is not overwritten', async t => {
  const folder = await createFolder(t)
  const appearing = (name: string) => ({
    ...all,
    onProgress: () => writeFileSync(join(folder, name), 'mine'),
  })
  await t.rejects(exportToSqlite(sourceOf(events), join(folder, 'db'), appearing('db')), /already exists/)
  await t.rejects(
    exportToFile(sourceOf(events), join(folder, 'text'), { ...appearing('text'), format: 'ndjson' }),
    /already exists/,
  )
  for (const name of ['db', 'text']) t.equal(readFileSync(join(folder, name), 'utf8'), 'mine')
})

t.test('both commands read the history of a node', async t => {
  const cwd = await createFolder(t)
  mkdirSync(join(cwd, 'data'))
  const node = await startMemoryNode(t)
  const server = await createControlServer({
    node,
    socketPath: join(cwd, 'data', 'control.sock'),
    log: silentLog,
  })
  t.teardown(() => server.close())
  for (const by of [1, 2, 40]) await node.execute('counter', 'a', { type: 'Add', data: { by } })
  const sum = "select sum(data ->> 'by') as total from events where sequence >= :first"
  t.match(await runCli(cwd, ['sql', '--events', sum, 'first:=2', '--csv']), { code: 0, out: /^total\n42\n$/ })
  t.match(await runCli(cwd, ['export', 'all.db', '--format', 'sqlite']), {
    code: 0,
    out: /^3 events of 3 commands/,
  })
  t.same(select(join(cwd, 'all.db'), 'select count(*) as n from events'), [{ n: 3 }])

  const refusals: [string[], RegExp][] = [
    [['export', '-', '--format', 'sqlite'], /cannot be written to stdout/],
    [['export', 'x', '--since', '2026-01-01'], /--since and --until need --format sqlite/],
    [['export', 'no/x.db', '--format', 'sqlite'], /x\.db\.part cannot be read or written/],
    [['sql', '--events'], /missing required argument 'statement'/],
    [['sql', 'sums'], /missing required argument 'statement'/],
    [['sql'], /missing required argument 'query'/],
    [['sql', '--events', 'sums', 'select 1'], /--events takes no query name/],
    [['sql', '--events', 'delete from events'], /delete is not allowed: the history cannot be changed/],
    [['sql', '--events', 'select 1', '--partial'], /--partial applies only to a read model/],
    [['sql', 'sums', 'select 1', '--type', 'counter'], /--type applies only to the history/],
    [['sql', '--events', 'select 1', '--since', '01/02/2026'], /--since is .*; allowed: a time such as/],
    [['sql', '--events', 'select 1', '--since', '2026-01-01', '--until', '2026-01-01'], /No event can match/],
  ]
  for (const [argv, err] of refusals) t.match(await runCli(cwd, argv), { code: 2, err }, argv.join(' '))
})
