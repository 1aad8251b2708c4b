import t from 'tap'
import { normalizeQuery } from '../../../src/readers/query/query-declaration.ts'

const mayKeep = init => normalizeQuery({ name: 'a', init, handle() {} }).mayKeepDatabase
const kept: unknown[] = []

t.test('an init that only runs SQL keeps no database', async t => {
  const method = {
    init(sqlite: { exec(sql: string): void; pragma(sql: string): void }): void {
      sqlite.pragma('foreign_keys = on')
      for (const table of ['db', 'sqlite']) sqlite.exec(`create table if not exists ${table} (sqlite)`)
    },
  }
  const typed = (db: { exec(sql: string): void }): void => db.exec('select 1')
  for (const init of [undefined, () => {}, db => db.exec('select 1'), typed, method.init])
    t.equal(mayKeep(init), false, String(init))
})

t.test('any other init may keep it', async t => {
  for (const init of [
    db => kept.push(db),
    db => kept.push(db.prepare('select 1')),
    db => kept.push(sql => db.exec(sql)),
    db => db.exec(`select ${kept.push(db)}`),
    (...all) => kept.push(all),
    kept.push.bind(kept),
  ])
    t.equal(mayKeep(init), true, String(init))
})

t.test('handle and the answers may keep it too', async t => {
  const cache = {}
  let one: unknown
  const keeps = fields => normalizeQuery({ name: 'a', handle() {}, ...fields }).mayKeepDatabase
  const lazy = db => (one ??= db.prepare('select 1'))
  for (const use of [lazy, db => (one = Object(db)), db => (cache[0] ||= db.prepare('select 1'))])
    for (const fields of [{ handle: use }, { answer: { use } }]) t.equal(keeps(fields), true, String(use))
  function handle(_id, _events, { db }) {
    const select = db.prepare('select 1 as n')
    const { n } = db.prepare('select 1 as n').get()
    const orm = Object(db)
    kept.push(n, select.get(), orm.name)
  }
  t.equal(keeps({ handle }), false)
})
