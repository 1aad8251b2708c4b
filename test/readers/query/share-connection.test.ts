// The node and a query's code share one connection, and do not affect each other.
import { join } from 'node:path'
import Sqlite from 'better-sqlite3'
import t from 'tap'
import { openReadModel } from '../../../src/readers/query/thread/read-model.ts'
import { moveReadModel } from '../../../src/readers/query/thread/read-model-files.ts'
import { statementsOf } from '../../../src/readers/query/thread/statement-effects.ts'
import { counter } from '../../support/counter.ts'
import { directoryOf } from '../../support/directory-of.ts'
import { add } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const identity = { name: 'visits', version: 1, contentHash: 'a', history: 'h' }

function open(t, path = ':memory:', options = {}) {
  const { model } = openReadModel(path, identity, options)
  t.teardown(() => model.close())
  return model
}

for (const [name, change, rowsOfQuery] of [
  ['safe integers', db => db.defaultSafeIntegers(), [{ n: 1n }, { n: 2n }]],
  ['full column names', db => db.pragma('full_column_names = on'), [{ 'visits.n': 1 }, { 'visits.n': 2 }]],
  [
    'long column names',
    db => db.exec('pragma short_column_names = off'),
    [{ 'visits.n': 1 }, { 'visits.n': 2 }],
  ],
  ['reversed selects', db => db.prepare('pragma reverse_unordered_selects = on').run(), [{ n: 2 }, { n: 1 }]],
  ['query_only', db => db.pragma('query_only = on'), [{ n: 1 }, { n: 2 }]],
])
  t.test(`${name}: the setting applies only to the query's statements`, async t => {
    const directory = directoryOf(t)
    const paths = { from: join(directory, 'visits.next.db'), to: join(directory, 'visits.db') }
    const model = open(t, paths.from)
    const select = 'select visits.n from visits'
    const earlier = model.own
      .exec('create table visits (n); insert into visits values (1), (2)')
      .prepare(select)
    change(model.db)
    for (const statement of [earlier, model.own.prepare(select)])
      t.strictSame(statement.all(), [{ n: 1 }, { n: 2 }])
    t.strictSame(model.db.prepare(select).all(), rowsOfQuery)
    model.transaction.begin()
    model.writeCheckpoint(1, 7)
    model.transaction.commit()
    moveReadModel(model, paths)
    t.equal(open(t, paths.to).positions.get(1), 7)
  })

t.test('a query with safe integers has them in its functions and pragmas, but not in its status', t =>
  onVirtualTime(t, async world => {
    const query = {
      name: 'exact',
      init: db => db.defaultSafeIntegers().function('kind', value => typeof value),
      handle() {},
      answer: {
        kinds: db => [
          db.prepare('select kind(1)').pluck().get(),
          typeof db.pragma('page_size', { simple: true }),
        ],
      },
    }
    const node = await world.start('a', { aggregates: [counter], queries: [query], partitions: 1 })
    await node.execute('counter', 'a', add(1))
    t.strictSame(await node.query('exact', 'kinds', {}, { after: 'now' }), ['bigint', 'bigint'])
    t.match(await node.queries.list(), [{ state: 'running' }])
  }),
)

for (const script of [
  `insert into a values (1), (2); delete from a -- not all;\n where n = 1`,
  `insert into a values (1), (2); delete from a /* not all; */ where n = 1; -- done; really`,
  `;; insert into a values (';'), (?); create table "b;" ([c;]); /* open; `,
  `create trigger b after insert on a begin delete from a where n = 0; select case when 1 then 2 end; end;
   insert into a values (0), (1); create view c as select 1 -- last`,
  `insert into a values (1); insert into missing values (';'); insert into a values (2)`,
  `insert into a values (1); insert into a values ('; insert into a values (2);`,
  `insert into a values (1); create trigger b after insert on a begin select 1;`,
  '',
])
  t.test(`a script has the same result as without the node: ${JSON.stringify(script)}`, async t => {
    function resultOn(db) {
      let failure: unknown
      try {
        db.exec('create table a (n)').exec(script)
      } catch (error) {
        failure = [error.code, error.message]
      }
      const schema = db.prepare(`select sql from sqlite_master where tbl_name not glob 'glyn_*'`).all()
      return { failure, schema, rows: db.prepare('select * from a').all() }
    }
    const plain = new Sqlite(':memory:')
    t.teardown(() => void plain.close())
    t.strictSame(resultOn(open(t).db), resultOn(plain))
  })

t.test('a semicolon in a string, a name or a comment costs no compilation', async t => {
  const db = new Sqlite(':memory:')
  t.teardown(() => void db.close())
  const compiled: string[] = []
  const statements = ["select 'a;''b' as [c;], 1 as `d;`, 2 as \"e;\" /* f; */ -- g;\n;", " select '--;'"]
  const found = statementsOf(statements.join(''), source => {
    compiled.push(source)
    return db.prepare(source).source
  })
  t.strictSame([[...found], compiled], [statements, statements])
})

t.test('the columns of a statement follow a change of its table', async t => {
  const { db } = open(t)
  const names = () =>
    [db.prepare('select * from a'), db.prepare('select * from a').raw()].map(one => one.columns().length)
  db.exec('create table a (n)')
  t.strictSame(names(), [1, 1])
  db.exec('alter table a add m')
  t.strictSame(names(), [2, 2])
})

function withAttached(t) {
  const file = join(directoryOf(t), 'other.db')
  const other = new Sqlite(file, { timeout: 0 }).exec('pragma synchronous = off; create table totals (n)')
  t.teardown(() => void other.close())
  const model = open(t, ':memory:', { refusesAttachedWrites: true })
  const reports = []
  model.unsafeWrites.follow(kind => reports.push(kind))
  model.db.exec('create table visits (n)').prepare('attach ? as other').run(file)
  return { model, other, reports }
}

const phases = {
  init: (_model, call) => call(),
  handle: (model, call) => model.withinTransaction(call),
  'an answer': (model, call) => model.readOnly(call),
}

for (const [name, write] of Object.entries({
  'a statement': db => db.prepare('insert into totals values (1)').run(),
  'an iterator': db => [...db.prepare('insert into totals values (1) returning n').iterate()],
  'a script': db => db.exec('select 1; create table other.more (n)'),
  'a pragma': db => db.pragma('other.user_version = 1'),
  'a vacuum': db => db.exec('vacuum other'),
  'a trigger that is newer than the statement'(db) {
    const insert = db.prepare('insert into visits select 1 where ?')
    insert.run(0)
    db.exec('create temp trigger copy after insert on visits begin insert into totals values (1); end')
    insert.run(1)
  },
}))
  for (const [phase, enter] of Object.entries(phases))
    t.test(
      `refusesAttachedWrites refuses ${name} in ${phase}, and reports it even if it is caught`,
      async t => {
        const { model, other, reports } = withAttached(t)
        const before = other.serialize()
        enter(model, () => void t.throws(() => write(model.db), /must not write to an attached database/))
        t.strictSame([reports, model.unsafeWrites.has('attached')], [['attached'], true])
        t.ok(other.serialize().equals(before))
      },
    )

t.test('refusesAttachedWrites allows what leaves the file unchanged, and does not lock it', async t => {
  const { model, other, reports } = withAttached(t)
  model.db.exec(`create table if not exists other.totals (n); drop table if exists other.missing;
    attach ':memory:' as cache; create table cache.recent as select * from totals; pragma foreign_keys = on`)
  model.transaction.begin()
  other.exec('insert into totals values (1)')
  model.withinTransaction(() => model.db.exec('insert into visits select n from totals'))
  model.transaction.commit()
  t.strictSame([reports, model.db.prepare('select n from visits').all()], [[], [{ n: 1 }]])
})

t.test("the stack of an SQL error begins in the query's code", async t => {
  const { db } = open(t)
  db.exec('create table once (n unique); insert into once values (1)')
  for (const fail of [
    () => db.prepare('select * from nowhere'),
    () => db.prepare('insert into once values (1)').run(),
    () => db.exec('selec 1; select 2'),
  ]) {
    const error = await (async () => fail())().catch(error => error)
    t.match(error.stack.split('\n')[1], /share-connection\.test\.ts/)
  }
})
