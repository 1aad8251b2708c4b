// A busy query commits late, and answers from its open transaction. Nobody who relies on its progress can tell.
import { statSync } from 'node:fs'
import { join } from 'node:path'
import Sqlite from 'better-sqlite3'
import t from 'tap'
import { silentLog } from '../../../src/core/log.ts'
import { defineQuery } from '../../../src/readers/query/define-query.ts'
import { createQueryHost } from '../../../src/readers/query/query-host.ts'
import { addRecordColumns } from '../../../src/readers/query/thread/read-model/query-record.ts'
import { ReadKeys, readKeysTable } from '../../../src/readers/query/thread/read-model/read-keys.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'
import { directoryOf } from '../../support/directory-of.ts'
import { createMemorySource } from './memory-source.ts'

/** Starts a query, and sends it 200 events a second for two seconds. */
async function busyQuery(t, { init = (_db, _folder) => {}, onEvent = (_id, _db) => {}, fields = {} } = {}) {
  const clock = createManualClock()
  const source = createMemorySource(null, clock)
  const folder = directoryOf(t)
  const query = defineQuery({
    name: 'seen',
    onError: 'park',
    attempts: 1,
    init(db) {
      db.exec('create table if not exists seen (id integer not null)')
      init(db, folder)
    },
    handle(id, _events, { db }) {
      db.prepare('insert into seen values (?)').run(id)
      onEvent(Number(id), db)
    },
    answer: {
      count: db => db.prepare('select count(*) from seen').pluck().get(),
      rollBack: db => db.exec('insert or rollback into seen values (null)'),
      fail: db => db.exec('select nothing'),
    },
    ...fields,
  })
  const path = join(folder, 'seen.db')
  const statements: unknown[] = []
  const host = createQueryHost({
    queries: [query],
    dataDirectory: '/none',
    connect: () =>
      new Sqlite(path, { verbose: sql => statements.push(sql) }).exec(
        'pragma journal_mode = wal; pragma synchronous = off',
      ),
    source,
    clock,
    log: silentLog,
  })
  t.teardown(() => host.close())
  await host.start()
  await clock.advance(10)
  const outside = new Sqlite(path, { readonly: true })
  t.teardown(() => outside.close())
  let sent = 0
  async function load(tenths: number, perTenth = 20): Promise<void> {
    for (let tenth = 0; tenth < tenths; tenth += 1) {
      for (let count = 0; count < perTenth; count += 1)
        source.append(1, { id: `${++sent}`, events: [['Paid', {}]] })
      await clock.advance(100)
    }
  }
  async function ask(question: string, options = {}): Promise<unknown> {
    const answer = host.ask('seen', question, {}, { timeoutMs: 20_000, ...options }).catch(error => error)
    await clock.advance(0)
    return await answer
  }
  await load(20)
  return {
    clock,
    host,
    load,
    ask,
    sent: () => sent,
    stored: () => outside.prepare('select count(*) from seen').pluck().get(),
    position: () => host.status()[0].positions[1],
    commits: () => statements.filter(sql => sql === 'commit').length,
    logPages: () => Math.floor(statSync(`${path}-wal`).size / 4120),
  }
}

t.test('a busy query commits every eight seconds, even if each batch is read', async t => {
  const { load, ask, sent, commits, logPages } = await busyQuery(t)
  const before = { commits: commits(), pages: logPages() }
  for (let tenth = 0; tenth < 160; tenth += 1) {
    await load(1)
    const count = await ask('count', { after: new Map([[1, sent()]]) })
    if (count !== sent()) t.fail(`the answer has ${count} of ${sent()} events`)
  }
  t.equal(commits() - before.commits, 2)
  t.ok(logPages() - before.pages <= 20, 'short transactions would write 480 pages')
})

t.test('a query with few events commits each batch', async t => {
  const { load, stored, sent } = await busyQuery(t)
  await load(30, 1)
  t.equal(stored(), sent())
})

t.test('the status has the committed position, and a pause in the events commits', async t => {
  const { clock, host, stored, position } = await busyQuery(t)
  t.ok(stored() < 400)
  t.same([position(), host.status()[0].lag, host.isAheadOfFile('seen')], [stored(), 0, true])
  await clock.advance(250)
  t.same([stored(), position(), host.isAheadOfFile('seen')], [400, 400, false])
})

for (const [what, act] of Object.entries({
  'a wait for a position': ({ ask }) => ask('seen', { kind: 'seen' }),
  'a pause': ({ host }) => host.pause('seen'),
  'a stop': ({ host }) => host.close(),
}))
  t.test(`${what} commits`, async t => {
    const busy = await busyQuery(t)
    await act(busy)
    t.equal(busy.stored(), 400)
  })

t.test('an answer that fails leaves the transaction open', async t => {
  const { ask, host } = await busyQuery(t)
  t.match(await ask('fail'), { code: 'QUERY_FAILED' })
  t.same([await ask('count'), host.isAheadOfFile('seen')], [400, true])
})

t.test('after a rollback, no answer goes back, and each event still counts once', async t => {
  const { clock, host, stored, load } = await busyQuery(t)
  const ask = (question: string) => host.ask('seen', question, {}, { timeoutMs: 5000 }).catch(error => error)
  const answers = Promise.all([ask('rollBack'), ask('count')])
  await clock.advance(10)
  const later = ask('count')
  await clock.advance(1000)
  t.match([...(await answers), await later], [{ code: 'QUERY_FAILED', message: /NOT NULL/ }, 400, 400])
  await load(20)
  t.equal(stored(), 800)
})

t.test('an event that fails is parked, and takes no other back', async t => {
  const { clock, load, stored, host } = await busyQuery(t, {
    onEvent(id, db) {
      if (id === 410) throw new Error('poison')
      if (id === 790) db.exec('insert or rollback into seen values (null)')
    },
  })
  await load(20)
  await clock.advance(5000)
  t.same([stored(), host.status()[0].parked], [798, 2])
})

for (const [what, options] of Object.entries({
  'slow answers': { fields: { slowAnswers: ['count'] } },
  'an attached file': {
    init(db, folder) {
      if (db.pragma('database_list').every(({ name }) => name !== 'other'))
        db.prepare('attach ? as other').run(join(folder, 'other.db'))
    },
  },
  'a deferred constraint': {
    init: db =>
      db.exec(
        'create table if not exists child (id primary key, up references child deferrable initially deferred)',
      ),
  },
  'a constraint that handle defers': { onEvent: (_id, db) => db.pragma('defer_foreign_keys = on') },
}))
  t.test(`a query with ${what} commits each batch`, async t => {
    const { stored } = await busyQuery(t, options)
    t.equal(stored(), 400)
  })

t.test('a timer of the query can still vacuum, and begin a transaction', async t => {
  let own: Sqlite.Database
  const { load, stored, ask } = await busyQuery(t, {
    init(db) {
      own = db
    },
  })
  own.exec('vacuum')
  t.equal(stored(), 400)
  await load(1)
  own.exec('begin; delete from seen where id = 1; commit')
  t.same([stored(), await ask('count')], [419, 419])
})

t.test('only a key that is not recorded yet needs a commit', async t => {
  const db = new Sqlite(':memory:')
  t.teardown(() => db.close())
  db.exec('create table glyn_query (name); create table glyn_inputs (messages, positions)')
  addRecordColumns(db)
  db.exec(readKeysTable)
  const keys = new ReadKeys(db)
  keys.add('k-1')
  t.ok(keys.hasUnstored())
  db.exec('begin')
  keys.commitWith(() => db.exec('commit'))
  keys.add('k-1')
  t.same([keys.hasUnstored(), keys.has('k-1')], [false, true])
})
