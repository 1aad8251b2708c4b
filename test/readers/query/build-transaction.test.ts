// The batches of a build share transactions, and each event is still handled exactly once.
import { join } from 'node:path'
import Sqlite from 'better-sqlite3'
import t from 'tap'
import { silentLog } from '../../../src/core/log.ts'
import { defineQuery } from '../../../src/readers/query/define-query.ts'
import { createQueryHost } from '../../../src/readers/query/query-host.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'
import { directoryOf } from '../../support/directory-of.ts'
import { createMemorySource } from './memory-source.ts'

/** Builds from 200 entries, in 40 batches. The read after entry 100 hangs until `finish`. */
async function build(t, onEvent = (_id, _db) => {}) {
  const clock = createManualClock()
  const source = createMemorySource(null, clock)
  for (let id = 1; id <= 200; id += 1) source.append(1, { id: `${id}`, events: [['Paid', {}]] })
  const gate = Promise.withResolvers<void>()
  const read = async (partition, range, options) => {
    if (range.afterIndex >= 100) await gate.promise
    return await source.read(partition, range, options)
  }
  const query = defineQuery({
    name: 'seen',
    onError: 'park',
    attempts: 1,
    init: db => void db.exec('create table if not exists seen (id integer not null)'),
    handle(id, _events, { db }) {
      db.prepare('insert into seen values (?)').run(id)
      onEvent(Number(id), db)
    },
    answer: { ids: db => db.prepare('select id from seen').pluck().all() },
  })
  const path = join(directoryOf(t), 'seen.db')
  const statements: unknown[] = []
  const host = createQueryHost({
    queries: [query],
    dataDirectory: '/none',
    connect: () =>
      new Sqlite(path, { verbose: sql => statements.push(sql) }).exec('pragma synchronous = off'),
    source: { ...source, read },
    clock,
    log: silentLog,
    limits: { batchEventsMax: 5, firstLookMs: 1 },
  })
  t.teardown(() => host.close())
  await host.start()
  await clock.advance(10)
  const outside = new Sqlite(path, { readonly: true })
  t.teardown(() => outside.close())
  const ids = () => host.ask('seen', 'ids', {}, { timeoutMs: 1000, partial: true })
  return {
    clock,
    host,
    ids,
    commits: () => statements.filter(sql => sql === 'commit').length,
    /** The committed rows, the committed checkpoint, and the position that the host reports. */
    progress: () => [
      ...outside.prepare('select (select count(*) from seen), position from glyn_checkpoint').raw().get(),
      200 - host.status()[0].lag,
    ],
    async finish() {
      gate.resolve()
      await clock.advance(5000)
      return await ids()
    },
  }
}

const all = Array.from({ length: 200 }, (_, index) => index + 1)

t.test('a build commits rarely, but within a second even if a read hangs', async t => {
  const { clock, progress, finish, commits } = await build(t)
  t.same(progress(), [5, 5, 5])
  await clock.advance(990)
  t.same(progress(), [100, 100, 100])
  t.same(await finish(), all)
  t.equal(commits(), 3)
})

t.test('the larger cache of a build is returned when the build is complete', async t => {
  let cacheMiB = (): number => 0
  const { finish } = await build(t, (_id, db) => {
    cacheMiB = () => db.pragma('cache_size', { simple: true }) / -1024
  })
  t.equal(cacheMiB(), 64)
  await finish()
  t.equal(cacheMiB(), 16)
})

t.test('a temporary table survives the build', async t => {
  const { finish } = await build(t, (id, db) =>
    db.exec(id === 1 ? 'create temp table own (id)' : 'delete from own'),
  )
  t.same(await finish(), all)
})

t.test('a partial answer contains only committed rows', async t => {
  const { ids, progress } = await build(t)
  t.same([await ids(), progress()], [all.slice(0, 100), [100, 100, 100]])
})

t.test('the entry that fails is parked, and no other', async t => {
  const { finish } = await build(t, id => {
    if (id === 58) throw new Error('poison')
  })
  t.same(await finish(), all.toSpliced(57, 1))
})

t.test('the batches of a transaction that SQLite has rolled back are repeated', async t => {
  let failures = 0
  const { finish, host } = await build(t, (id, db) => {
    if (id === 58 && ++failures === 1) db.exec('insert or rollback into seen values (null)')
  })
  t.same(await finish(), all)
  t.match(host.status(), [{ state: 'running', parked: 0, lastError: { message: /NOT NULL/ } }])
})
