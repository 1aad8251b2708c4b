// The current time is refused in a schema exactly where plain SQLite refuses it.
import Sqlite from 'better-sqlite3'
import t from 'tap'
import { shareConnection } from '../../../src/readers/query/thread/guards/share-connection.ts'

const refused = [
  `date('now')`,
  `"DATE" /* today */ ( 'NOW', '-1 day')`,
  'unixepoch()',
  `strftime('%Y')`,
  `strftime('%Y', 'now')`,
  `unixepoch('subsec')`,
  `timediff(at, 'now')`,
  `date(coalesce(null, 'now'))`,
  `datetime(at, 'localtime')`,
]
const allowed = [
  'date(at)',
  `strftime('%Y', at)`,
  `unixepoch(at, 'subsec')`,
  `date(iif(at = 'now', null, at))`,
  `at in ('now', 'later')`,
  `'date(''now'')'`,
]
const places = [
  value => `create table a (at); create index i on a (at) where (${value}) not null`,
  value => `create table a (at); CREATE UNIQUE INDEX IF NOT EXISTS i on a (at || (${value}))`,
  value => `create table a (at, b generated always as (${value}) stored)`,
  value => `create table a (at); alter table a add b as (${value}) not null`,
  value => `create table a (at check ((${value}) not null))`,
  value => `create table a (at); create view v as select ${value} from a`,
  value => `create table a (at, b default (cast(${value.replaceAll(/\bat\b/g, '0')} as text)), check (1))`,
  value => `create table a (at); create table b as with c as (select ${value} from a) select * from c`,
  value => `create table a (at); create trigger t after insert on a begin select ${value} from a; end`,
]

function isAccepted(sql: string, { isGuarded }: { readonly isGuarded: boolean }): boolean {
  const db = new Sqlite(':memory:')
  if (isGuarded) shareConnection(db)
  try {
    db.exec(`select date('now'); ${sql}; insert into a (at) values ('2020-02-03')`)
    return true
  } catch (error) {
    if (/non-deterministic/.test(error.message)) return false
    throw error
  } finally {
    db.close()
  }
}

t.test('each expression in each place', async t => {
  let refusals = 0
  for (const place of places)
    for (const sql of [...refused, ...allowed, 'current_timestamp'].map(place)) {
      const expected = isAccepted(sql, { isGuarded: false })
      t.equal(isAccepted(sql, { isGuarded: true }), expected, sql)
      if (!expected) refusals += 1
    }
  t.equal(refusals, 5 * refused.length + 4)
})

t.test('a table may have the name of a date function', async t => {
  const sql = `create table a (at); create table time (id, zone check (zone in ('utc', 'localtime')))`
  t.ok(isAccepted(sql, { isGuarded: true }))
})

t.test('a prepared statement is refused too, with advice', async t => {
  const db = new Sqlite(':memory:')
  t.teardown(() => void db.close())
  shareConnection(db)
  t.throws(
    () => db.prepare(`create table a (at, age as (unixepoch() - at))`),
    /non-deterministic use of unixepoch\(\) in a generated column. Store the time in an ordinary column/,
  )
})
