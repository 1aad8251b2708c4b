// The node and a query's code share one connection, and do not affect each other.
import { join } from 'node:path'
import Sqlite from 'better-sqlite3'
import t from 'tap'
import { openReadModel } from '../../../src/readers/query/thread/read-model/read-model.ts'
import { moveReadModel } from '../../../src/readers/query/thread/read-model/read-model-files.ts'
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
  `create /* a */ temp trigger "end" after insert on a begin delete from a where n = 0; /* ; */ end -- ; commit
   ; pragma user_version = 1; insert into a values (0), ('; pragma x'); savepoint [;end]; rollback to [;end];; `,
  `explain create trigger b after insert on a begin select 1; end; create table \`b;commit\` (n); -- commit`,
  '',
])
  t.test(
    `a script has the same result as without the node: ${JSON.stringify(script.slice(0, 90))}`,
    async t => {
      function resultOn(db, enter = call => call()) {
        let failure: unknown
        try {
          enter(() => db.exec('create table a (n)').exec(script))
        } catch (error) {
          failure = [error.code, error.message]
        }
        const schema = db.prepare(`select sql from sqlite_master where tbl_name not glob 'glyn_*'`).all()
        return { failure, schema, rows: db.prepare('select * from a').all() }
      }
      const plain = new Sqlite(':memory:')
      t.teardown(() => void plain.close())
      const expected = resultOn(plain)
      t.strictSame(resultOn(open(t).db), expected)
      // With an attached file, the statements of `handle` run one by one.
      const model = open(t)
      model.db.prepare('attach ? as other').run(join(directoryOf(t), 'other.db'))
      model.transaction.begin()
      const found = resultOn(model.db, model.withinTransaction)
      t.strictSame({ ...found, failure: found.failure?.[0] }, { ...expected, failure: expected.failure?.[0] })
    },
  )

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
  const model = open(t)
  model.db.exec('create table visits (n)').prepare('attach ? as other').run(file)
  return { model, other }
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
      `${name} in ${phase} cannot write to an attached file, and is noted even if the error is caught`,
      async t => {
        const { model, other } = withAttached(t)
        const before = other.serialize()
        enter(model, () => void t.throws(() => write(model.db), /must not write to an attached database/))
        t.ok(model.hasRefusedAttachedWrite())
        t.ok(other.serialize().equals(before))
      },
    )

t.test('what leaves an attached file unchanged is allowed, and does not lock it', async t => {
  const { model, other } = withAttached(t)
  model.db.exec(`create table if not exists other.totals (n); drop table if exists other.missing;
    attach ':memory:' as cache; create table cache.recent as select * from totals; pragma foreign_keys = on`)
  model.transaction.begin()
  other.exec('insert into totals values (1)')
  model.withinTransaction(() => model.db.exec('insert into visits select n from totals'))
  model.transaction.commit()
  t.strictSame(model.db.prepare('select n from visits').all(), [{ n: 1 }])
})

// The driver frees a compiled statement only in a garbage collection, so each one costs memory as well as time.
for (const isAttached of [false, true])
  for (const phase of ['init', 'handle'])
    t.test(
      `scripts and pragmas in ${phase} compile nothing for each statement${isAttached ? ', with an attached file' : ''}`,
      async t => {
        let compilations = 0
        function connect() {
          const db = new Sqlite(':memory:')
          for (const method of ['prepare', 'explain'])
            db[method] = source => {
              compilations += 1
              return Sqlite.prototype[method].call(db, source)
            }
          return db
        }
        const model = open(t, 'counted', { connect })
        const { db } = model
        if (isAttached) db.prepare('attach ? as other').run(join(directoryOf(t), 'other.db'))
        db.exec('create table places (zip, town)')
        const inserts = Array.from(
          { length: 300 },
          (_, zip) => `insert into places values (${zip}, 'It''s; ${zip}');\n`,
        )
        compilations = 0
        phases[phase](model, () => {
          db.exec(inserts.join(''))
          for (const [index, insert] of inserts.entries())
            db.exec(`savepoint s${index}; ${insert} release s${index}`).pragma('user_version')
        })
        t.equal(compilations, isAttached ? 2 : 0)
        t.equal(db.prepare('select count(*) from places').pluck().get(), 600)
      },
    )

t.test('a statement that differs from a harmless one only in a quoted name is refused', async t => {
  const { model, other } = withAttached(t)
  other.exec('create table "2" (n)')
  model.db.exec('create table "1" (n); select * from other."2"')
  for (const [harmless, refused] of [
    [`insert into 'visits' values (1)`, `insert into 'totals' values (1)`],
    [`insert into "1" values (1)`, `insert into "2" values (1)`],
  ])
    t.throws(() => model.db.exec(`${harmless}; ${refused}`), /must not write to an attached database/)
})

t.test('a delete is refused once a pragma lets it cascade to an attached file', async t => {
  const { db } = withAttached(t).model
  db.exec(`pragma foreign_keys = off; create table parents (id primary key); create table children (id references parents on delete cascade);
    create temp trigger copy after delete on children begin insert into totals values (1); end; delete from parents`)
  db.pragma('foreign_keys = on')
  t.throws(() => db.exec('delete from parents'), /must not write to an attached database/)
})

t.test('a script in handle runs up to a commit, wherever comments and quotes put that', async t => {
  const model = open(t)
  const { db } = model
  db.exec('create table visits (n)')
  model.transaction.begin()
  const endings = [
    'END',
    '/* ; */ commit',
    '-- a\n;; commit',
    '\ufeffcommit',
    'rollback /* to */ transaction "to"',
  ]
  for (const ending of endings)
    t.throws(
      () => model.withinTransaction(() => db.exec(`insert into visits values ('--');${ending}`)),
      /must not commit/,
    )
  t.strictSame([db.inTransaction, db.prepare('select * from visits').all().length], [true, endings.length])
})

t.test("the stack of an SQL error begins in the query's code", async t => {
  const { db } = open(t)
  db.exec('create table once (n unique); insert into once values (1)')
  for (const fail of [
    () => db.prepare('select * from nowhere'),
    () => db.prepare('insert into once values (1)').run(),
    () => db.exec('selec 1; select 2'),
    () => db.prepare('insert into once values (?)').run(false),
    () => db.prepare('insert into once values (?)').run(),
    () => db.prepare('insert into once values (?)').run(2, 3),
    () => db.prepare('insert into once values (@n)').run({}),
  ]) {
    const error = await (async () => fail())().catch(error => error)
    t.match(error.stack.split('\n')[1], /share-connection\.test\.ts/)
  }
  t.throws(() => db.prepare('select ?').get(true), { message: /Convert a boolean to 0 or 1/ })
})

t.test('a script may set a pragma in an answer that has awaited', async t => {
  const model = open(t)
  await model.readOnly(async () => {
    await null
    model.db.exec('pragma synchronous = off; pragma foreign_keys = off')
  })
  t.equal(model.db.pragma('foreign_keys', { simple: true }), 0)
})
