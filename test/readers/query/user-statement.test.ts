import Sqlite from 'better-sqlite3'
import t from 'tap'
import { shareConnection } from '../../../src/readers/query/thread/guards/share-connection.ts'

t.test('the same text is compiled once, unless that could be seen', async t => {
  const db = new Sqlite(':memory:')
  t.teardown(() => void db.close())
  const compiled = t.capture(db, 'prepare', db.prepare)
  shareConnection(db)
  db.exec('create table a (n integer)')
  compiled()
  const insert = (): Sqlite.Statement => db.prepare('insert into a values (?)')
  for (const n of [1, 2, 3]) insert().run(n)
  t.equal(compiled().length, 1)

  const select = (): Sqlite.Statement => db.prepare('select n from a order by n')
  t.strictSame(select().pluck().all(), [1, 2, 3])
  t.strictSame(select().all(), [{ n: 1 }, { n: 2 }, { n: 3 }], 'pluck of one is not pluck of the next')
  t.strictSame(select().raw().all(), [[1], [2], [3]])
  t.strictSame(select().safeIntegers().get(), { n: 1n })
  t.strictSame(select().get(), { n: 1 })
  t.strictSame([select().raw().pluck(false).get(), select().raw().raw(false).get()], [[1], { n: 1 }])
  t.equal(compiled().length, 1, 'also with pluck, raw and safeIntegers')

  const one = (): Sqlite.Statement => db.prepare('select n from a where n = ?')
  t.strictSame([one().bind(1).get(), one().bind(2).get(), one().get(3)], [{ n: 1 }, { n: 2 }, { n: 3 }])

  const expanded = one().expand().expand()
  const row = { a: { n: 2 } }
  t.strictSame([expanded.get(2), expanded.all(2), [...expanded.iterate(2)]], [row, [row], [row]])

  const pairs: unknown[] = []
  for (const outer of select().iterate()) for (const inner of select().iterate()) pairs.push([outer, inner])
  t.equal(pairs.length, 9, 'iterations within each other')

  db.defaultSafeIntegers()
  t.strictSame(select().get(), { n: 1n })
  db.exec('alter table a add column m')
  t.strictSame(db.prepare('select * from a').get(), { n: 1n, m: null })
  t.throws(() => db.prepare('nonsense'), { code: 'SQLITE_ERROR' })
})

t.test('statements with the same text do not affect each other', async t => {
  const db = new Sqlite(':memory:')
  t.teardown(() => void db.close())
  shareConnection(db)
  const sql = 'select ? as name'
  const [kept, plucked, ann, bob, outer] = Array.from({ length: 5 }, () => db.prepare(sql))
  t.equal(plucked.pluck(), plucked)
  t.strictSame([plucked.get('ann'), kept.get('ann')], ['ann', { name: 'ann' }])
  ann.bind('ann')
  bob.bind('bob')
  t.strictSame([ann.get(), bob.get()], [{ name: 'ann' }, { name: 'bob' }])
  for (const row of outer.iterate('ann')) t.strictSame(kept.all('ann'), [row])
  t.strictSame([kept.source, kept.reader, kept.busy, kept.columns()[0].name], [sql, true, false, 'name'])
  db.defaultSafeIntegers()
  t.equal(kept.pluck().get(1n), 1)
})

t.test("a cached statement has every member of the library's statements", async t => {
  const db = new Sqlite(':memory:')
  t.teardown(() => void db.close())
  const plain = db.prepare('select 1')
  shareConnection(db)
  const cached = db.prepare('select 1')
  for (const name of [plain, Object.getPrototypeOf(plain)].flatMap(Object.getOwnPropertyNames))
    t.equal(typeof cached[name], typeof plain[name], name)
})
