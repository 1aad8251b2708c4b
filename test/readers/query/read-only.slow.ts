// An answer cannot write to its read model, also after an `await`, and never blocks `handle` while it waits.
import { sql } from 'drizzle-orm'
import { drizzle } from 'drizzle-orm/better-sqlite3'
import { integer, sqliteTable } from 'drizzle-orm/sqlite-core'
import t from 'tap'
import { counter } from '../../support/counter.ts'
import { add } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const insert = 'insert into visits values (9)'
const visits = sqliteTable('visits', { n: integer('n') })
const count = db => db.prepare('select count(*) from visits').pluck().get()

/** Runs a node whose query has these answers and adds a row for each event. `kept` holds what its `init` prepared. */
const withAnswers = (t, answersOf, body) =>
  onVirtualTime(t, async world => {
    const kept = {}
    const query = {
      name: 'visits',
      init(db) {
        db.exec(
          'create table if not exists visits (n); create temp table if not exists rates as select 3 rate',
        )
        db.function('twice', n => 2 * n)
        Object.assign(kept, { db, insert: db.prepare(insert) })
      },
      handle(_id, events) {
        for (const _ of events) kept.insert.run()
      },
      answer: { count, ...answersOf(world, kept) },
    }
    const node = await world.start('a', { aggregates: [counter], queries: [query], partitions: 1 })
    const visit = async () => {
      const { token } = await node.execute('counter', 'c-1', add(1))
      return await node.query('visits', 'count', {}, { after: token })
    }
    await visit()
    await body({
      world,
      visit,
      ask: (question, parameters = {}) => node.query('visits', question, parameters),
    })
  })

const writes = {
  'a statement': db => db.prepare(insert).run(),
  'a statement that returns a row': db => db.prepare(`${insert} returning n`).get(),
  'a statement that returns rows': db => db.prepare(`${insert} returning n`).pluck().all(),
  'an iterator': db => [...db.prepare(`${insert} returning n`).iterate()],
  'a statement from init': (_, kept) => kept.insert.run(),
  'the connection from init': (_, kept) => kept.db.exec(insert),
  'a temporary table': db => db.exec('delete from rates'),
  'a transaction function': db => db.transaction(() => db.prepare(insert).run()).immediate(),
  'a write after a commit': db => db.exec('/* done */ COMMIT;').exec(insert),
  'a script that commits': db => db.exec(`${insert}; commit`),
  'a builder that executes in then': db => drizzle(db).insert(visits).values({ n: 9 }),
}

t.test('a write fails the question and is undone, before and after an await', t =>
  withAnswers(
    t,
    (world, kept) => ({
      before: (db, { how }) => writes[how](db, kept),
      async after(db, { how }) {
        await world.advance(10)
        return await writes[how](db, kept)
      },
      async both(db, { how }) {
        await writes[how](db, kept)
        await writes[how](db, kept)
      },
      async schema(db) {
        await world.advance(10)
        db.exec('drop table visits').pragma('user_version = 7')
        return db.pragma('user_version', { simple: true })
      },
    }),
    async ({ ask, visit }) => {
      const refusal = { code: 'QUERY_FAILED', message: /an answer must only read/ }
      for (const how of Object.keys(writes))
        for (const when of ['before', 'after', 'both'])
          await t.rejects(ask(when, { how }), refusal, `${how}, ${when}`)
      t.equal(await ask('schema'), 0, 'changes of the schema are undone too')
      t.equal(await visit(), 2)
    },
  ),
)

t.test('handle continues while an answer waits, also in its transaction or its loop over rows', t =>
  withAnswers(
    t,
    world => ({
      async reading(db) {
        const seen = [count(db)]
        await world.advance(10)
        db.prepare('begin immediate').run()
        for (const { six } of db.prepare('select twice(rate) six from rates').iterate()) {
          await world.advance(5000)
          seen.push(six, await drizzle(db).select({ rows: sql`count(*)` }).from(visits))
        }
        db.prepare('commit').run()
        return seen
      },
      async looping(db, { select }) {
        const rows = []
        for (const row of db.prepare(select).pluck().iterate())
          rows.push(await world.advance(10).then(() => row))
        return rows
      },
      async endless(db) {
        await world.advance(10)
        const numbers = 'with recursive up(n) as (select 1 union all select n + 1 from up) select n from up'
        for (const n of db.prepare(numbers).pluck().iterate()) if (n === 3) return n
      },
    }),
    async ({ ask, visit, world }) => {
      const reading = ask('reading')
      await world.advance(1000)
      t.equal(await visit(), 2)
      t.same(await reading, [1, 6, [{ rows: 2 }]])
      t.same(await ask('looping', { select: 'select n from visits' }), [9, 9])
      const select = `select json(column1) from (values ('1'), ('{'))`
      await t.rejects(ask('looping', { select }), { code: 'QUERY_FAILED', message: /malformed JSON/ })
      t.equal(await ask('endless'), 3, 'a loop that does not wait still streams its rows')
      t.equal(await visit(), 3)
    },
  ),
)

t.test('the synchronous part of an answer is checked and undone as a whole', t =>
  withAnswers(
    t,
    () => ({
      view: db =>
        db.exec('create temp view nines as select n from visits').prepare('select n from nines').all(),
    }),
    async ({ ask }) => {
      t.same(await ask('view'), [{ n: 9 }], 'a later statement sees the view')
      t.same(await ask('view'), [{ n: 9 }], 'the next answer can create it again')
    },
  ),
)
