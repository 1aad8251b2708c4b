// Shows that the patch of guard-sqlite.ts works on a version of better-sqlite3 that we have not tested.
import { isDeepStrictEqual } from 'node:util'
import type Sqlite from 'better-sqlite3'
import { isUninterrupted } from '../threads/guarded-worker.ts'

/** Throws with the reason if the patched `addon` gives a wrong result, or its thread could not be terminated safely. */
export function testGuard(Database: typeof Sqlite, addon: object): void {
  /** Whether termination was deferred, each time that the addon called back during one check. */
  let deferrals: boolean[] = []
  const observe = <Value>(value: Value): Value => {
    deferrals.push(isUninterrupted())
    return value
  }
  function check(what: string, isDeferred: boolean, expected: unknown, run: () => unknown): void {
    deferrals = []
    if (!isDeepStrictEqual(run(), expected)) throw new Error(`${what} gives a wrong result`)
    if (deferrals.length === 0 || deferrals.includes(!isDeferred))
      throw new Error(`${what} ${isDeferred ? 'is not guarded' : 'cannot be interrupted'}`)
  }
  function withDatabase(options: Sqlite.Options, use: (db: Sqlite.Database) => void): void {
    // The addon is still loading, so `require` must not be asked for it. The types allow only a path here.
    const db = new Database(':memory:', { ...options, nativeBinding: addon as unknown as string })
    try {
      use(db)
    } finally {
      db.close()
    }
  }

  // The addon calls `verbose` from inside the native method that executes a statement.
  withDatabase({ verbose: observe }, db => {
    const select = () => db.prepare('select a from t where a > ? order by a')
    check('exec()', true, db, () => db.exec('create table t (a)'))
    check('run()', true, 2, () => db.prepare('insert into t values (1), (2)').run().changes)
    check('get()', true, { a: 2 }, () => select().get(1))
    check('iterate()', true, [{ t: { a: 2 } }], () => [...select().expand().iterate(1)])
    check('all()', true, [[1], [2]], () => select().raw().all(0))
  })

  withDatabase({}, db => {
    const resultOf = (sql: string) => () => db.prepare(sql).pluck().get()
    db.function('twice', (a: number) => observe(2 * a))
    check('a user-defined function', false, 4, resultOf('select twice(2)'))
    const step = (sum: number, a: number): number => observe(sum + a)
    db.aggregate('negated', { start: () => observe(1), step, result: sum => observe(-sum) })
    check('a user-defined aggregate', false, -3, resultOf('select negated(2)'))
    db.table('pair', {
      columns: ['a'],
      *rows(first: unknown) {
        yield observe([first])
        yield observe([2])
      },
    })
    check('a virtual table', false, 7, resultOf('select sum(a) from pair(5)'))
  })
}
