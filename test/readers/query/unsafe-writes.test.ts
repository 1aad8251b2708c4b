// Late writes and writes to an attached database are refused.
import { AsyncResource } from 'node:async_hooks'
import { join } from 'node:path'
import Sqlite from 'better-sqlite3'
import t from 'tap'
import { givenEvents } from '../../../src/testing/given-events.ts'
import { counter } from '../../support/counter.ts'
import { directoryOf } from '../../support/directory-of.ts'
import { add } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { close, heads, openRunner } from './open-runner.ts'

const insert = 'insert into visits values (1)'
const init = db => db.exec('create table if not exists visits (n)')
const count = db => db.prepare('select count(*) from visits').pluck().get()
const kinds = ({ reports }) => reports('unsafe-write').map(({ kind }) => kind)
const message = { type: 'message', id: 1, message: '{"id":"m","publisher":"a"}' }

for (const [name, origin, sql, result, rows, expected] of [
  ['a timer of handle cannot write', 'handle', insert, undefined, 0, ['late']],
  ['a timer of onMessage cannot write', 'onMessage', insert, undefined, 0, ['late']],
  ['a timer of a refused call neither writes nor throws', 'handle', insert, Promise.resolve(), 0, []],
  [
    'the name of a column does not matter',
    'handle',
    `${insert} returning n glyn_event_id`,
    undefined,
    0,
    ['late'],
  ],
  ['a timer that only reads is not reported', 'handle', 'select 1', undefined, 0, []],
  ['a timer may run a pragma', 'handle', 'pragma optimize', undefined, 0, []],
  ['a timer of init is not reported', 'init', insert, undefined, 2, []],
])
  t.test(name, async t => {
    let fire: () => void
    function call(caller: string, db) {
      if (caller !== origin) return undefined
      fire = AsyncResource.bind(() => db.exec(sql).prepare(sql).run())
      return result
    }
    const query = {
      init: db => call('init', init(db)),
      handle: (_id, _events, { db }) => call('handle', db),
      onMessage: (_message, { db }) => call('onMessage', db),
    }
    const runner = await openRunner(t, { query })
    await runner.send(heads(runner.route(1)), message)
    fire()
    t.equal(count(runner.seen.databases.at(-1)), rows)
    t.strictSame(kinds(runner), expected)
  })

const trigger =
  'create temp trigger copy after insert on main.visits begin insert into totals values (1); end'

for (const [sql, isRefused] of [
  ['insert into other.visits values (1)', true],
  ['UPDATE OR IGNORE "Other" . [Visits] set n = n + 1', true],
  ['with one as (select 1) delete from totals', true],
  [trigger, false],
  ['insert into orders values (1)', true],
  ['insert into visits select n from other.totals', false],
  [`insert into visits values ('update totals')`, false],
  ['insert into /* all */ totals values (1)', true],
  ['insert into cache.recent values (1)', false],
])
  for (const method of ['exec', 'prepare'])
    t.test(`${method}: ${sql}`, async t => {
      const file = join(directoryOf(t), 'other.db')
      new Sqlite(file)
        .exec('pragma synchronous = off; create table visits (n); create table totals (n)')
        .close()
      const query = {
        init(db) {
          if (db.pragma('database_list').some(({ name }) => name === 'other')) return
          init(db).prepare('attach ? as other').run(file)
          db.exec(`attach ':memory:' as cache; create table cache.recent (n);
            create table orders (n); ${trigger.replace('copy', 'sum').replace('visits', 'orders')}`)
        },
        handle: (_id, _events, { db }) => void db[method](sql).run?.(),
      }
      const runner = await openRunner(t, { query })
      await runner.send(heads(runner.route(1)))
      t.equal(runner.reports('progress').length, isRefused ? 0 : 1)
      t.match(
        runner.reports('failed'),
        isRefused ? [{ error: { message: /must not write to an attached/ } }] : [],
      )
    })

for (const [method, sql] of [
  ['exec', 'select 1; PRAGMA /* all */ optimize = 0x10002; select 2'],
  ['prepare', 'pragma optimize(0x10002)'],
  ['pragma', 'optimize = 0x10002'],
])
  t.test(`${method}: pragma optimize analyzes the read model, and leaves an attached file alone`, async t => {
    const indexed = (name: string) => `create table ${name} (n unique); insert into ${name} values (1)`
    const other = new Sqlite(join(directoryOf(t), 'other.db')).exec(
      `pragma synchronous = off; ${indexed('rates')}; ${indexed('fees')}`,
    )
    t.teardown(() => void other.close())
    const statistics = `select count(*) from sqlite_schema where name = 'sqlite_stat1'`
    let analyzed = 0
    const query = {
      init(db) {
        if (db.pragma('database_list').some(({ name }) => name === 'other')) return
        init(db).exec(`attach '${other.name}' as other; ${indexed('orders')}`)
      },
      handle(_id, _events, { db }) {
        db[method](sql).run?.()
        analyzed = db.prepare(statistics).pluck().get()
      },
    }
    const runner = await openRunner(t, { query })
    await runner.send(heads(runner.route(1)))
    t.strictSame([runner.reports('failed'), analyzed, other.prepare(statistics).pluck().get()], [[], 1, 0])
  })

t.test('init cannot write to an attached file, not even when it is tried on a scratch database', async t => {
  const other = new Sqlite(join(directoryOf(t), 'other.db'))
  t.teardown(() => void other.close())
  const sql = `attach '${other.name}' as other; create table if not exists other.totals (n)`
  const runner = await openRunner(t, { query: { init: db => db.exec(sql) } })
  t.match(runner.reports('load-failed'), [{ error: { message: /must not write to an attached database/ } }])
  t.strictSame(other.prepare('select name from sqlite_schema').all(), [])
})

const handle = (_id, _events, { db }) => void Promise.resolve().then(() => db.exec(insert))

t.test('the failure outlasts a restart, and ends with a rebuild', async t => {
  const path = join(directoryOf(t), 'counts.db')
  const open = (contentHash: string) =>
    openRunner(t, { query: { init, handle }, settings: { path, hashes: { contentHash } } })
  const first = await open('old')
  await first.send(heads(first.route(1)))
  await first.send(close)
  const second = await open('old')
  t.strictSame(kinds(second), ['late'])
  await second.send(heads(second.route(2)))
  t.match(second.reports('failed')[0], { by: 'read-model', error: { message: /that write was refused/ } })
  await second.send(close)
  t.strictSame(kinds(await open('new')), [])
})

t.test('a late write that release 0.12.0 has recorded fails nothing', async t => {
  const path = join(directoryOf(t), 'counts.db')
  const open = () => openRunner(t, { query: { init, handle() {} }, settings: { path } })
  const first = await open()
  first.seen.databases.at(-1).exec(`create table glyn_unsafe (kind); insert into glyn_unsafe values ('late')`)
  await first.send(close)
  const second = await open()
  await second.send(heads(second.route(1)))
  t.strictSame([kinds(second), second.reports('progress').length], [['late'], 1])
})

t.test('a late write fails the test helpers too', t =>
  t.rejects(
    givenEvents({ name: 'visits', init, handle, answer: { count } }, [
      { aggregate: { type: 'counter', id: 'a' }, type: 'Added', data: {} },
    ]).answer('count', {}),
    /that write was refused/,
  ),
)

t.test('after a late write, the query does not answer without the row', t =>
  onVirtualTime(t, async world => {
    const queries = [{ name: 'visits', init, handle, answer: { count } }]
    const node = await world.start('a', { aggregates: [counter], queries, partitions: 1 })
    await node.execute('counter', 'a', add(1))
    await t.rejects(node.query('visits', 'count', {}, { after: 'now' }), {
      code: 'QUERY_FAILED',
      message: /that write was refused.*Write without timers/,
    })
    t.match(await node.queries.list(), [{ unsafeWrites: ['late'] }])
  }),
)
