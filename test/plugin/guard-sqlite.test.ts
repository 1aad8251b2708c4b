import t from 'tap'
import { runPlugin } from './run-plugin.ts'

t.test('a guarded database works as usual, and its thread can be terminated in a virtual table', async t => {
  // A failed assertion is a load failure, which fails this test.
  const plugin = `
    import { deepStrictEqual as same, throws } from 'node:assert'
    db.exec('create table t (a unique)')
    same(db.prepare('insert into t values (?), (?) returning a').all(1, 2), [{ a: 1 }, { a: 2 }])
    throws(() => db.prepare('insert into t values (3), (1) returning a').all(), { code: 'SQLITE_CONSTRAINT_UNIQUE' })
    const select = db.prepare('select a from t where a > :min')
    same([select.all({ min: 2 }), select.pluck().all({ min: 0 })], [[], [1, 2]])
    same([select.raw().all({ min: 1 }), select.expand().all({ min: 1 })], [[[2]], [{ t: { a: 2 } }]])
    throws(() => select.all(), /Missing named parameters/)
    throws(() => db.prepare('delete from t').all(), /does not return data/)
    same([db.pragma('user_version = 3'), db.pragma('user_version')], [[], [{ user_version: 3 }]])

    db.function('twice', a => 2 * a).function('fail', () => { throw new Error('on purpose') })
    db.aggregate('total2', { start: 10, step: (sum, a) => sum + a, result: sum => -sum })
    db.table('upto', { columns: ['n'], *rows(max) { for (let n = 1; n <= max; n++) yield { n } } })
    same(db.prepare('select total2(twice(n)) from upto(3)').pluck().all(), [-22])
    throws(() => db.prepare('select fail()').all(), /on purpose/)
    db.exec('delete from t')

    db.table('v', { columns: ['a'], *rows() { terminateMe(); for (;;) yield [1] } })
    db.prepare('select sum(length(randomblob(100000 + a))) from v').get()`
  t.equal(await runPlugin(t, { plugin }), 'its thread exited with code 1')
})
