// An `init` that works on the first day only is found on that day, and costs no read model.
import { join } from 'node:path'
import t from 'tap'
import { checkInit } from '../../../src/readers/query/thread/read-model/check-init.ts'
import { openReadModel } from '../../../src/readers/query/thread/read-model/read-model.ts'
import { createFolder } from '../../support/memory-io.ts'

t.test('an init that finds its own tables the next time passes', async t => {
  for (const sql of [
    'create table if not exists a (n)',
    'create table if not exists a (id text primary key) strict; insert or ignore into a values (1)',
    'create table if not exists "a b" (n); drop index if exists x; create index x on "a b" (n)',
    'drop table if exists of_last_year; create table if not exists a (n integer not null)',
    'create virtual table if not exists words using fts5(text); create table if not exists a (n)',
    'create table if not exists a (n); drop view if exists v; create view v as select n from a',
    'pragma journal_mode = wal; begin; create table if not exists a (n) without rowid; commit'.replace(
      '(n) without',
      '(n primary key) without',
    ),
    // Too much to do it again, whatever becomes of it.
    `create table a (n); with recursive c(n) as (select 1 union all select n + 1 from c where n < 10001) insert into a select n from c`,
    '',
  ])
    t.doesNotThrow(() => checkInit(db => db.exec(sql)), sql)
})

t.test('one that does not says what to write', async t => {
  const again =
    /^init fails when it runs a second time, and it runs each time the query is loaded: .*\. Use `create table if/
  for (const [sql, message] of [
    ['create table a (n)', again],
    ['create table if not exists a (n unique); insert into a values (1)', again],
    [
      'drop table if exists a; create table a (n)',
      /^init recreates its table a each time .* loses its rows\. Use/,
    ],
    [
      'drop table if exists a; create table a (n, m); insert into a values (1, 2)',
      /^init recreates its table a each time/,
    ],
    ['create tabel a (n)', /^near "tabel": syntax error/],
  ] as const)
    t.throws(() => checkInit(db => db.exec(sql)), { message }, sql)
})

t.test('the read model of the former code is there until the new one can be made', async t => {
  const path = join(await createFolder(t), 'moves.db')
  const identity = { name: 'moves', version: 1, contentHash: 'old', history: 'one' }
  const { model } = openReadModel(path, identity)
  model.db.exec('create table moves (n); insert into moves values (7)')
  model.close()
  const beforeNew = () => checkInit(db => db.exec('create table moves (n)'))
  const changed = { ...identity, contentHash: 'new' }
  t.throws(() => openReadModel(path, changed, { beforeNew }), {
    message: /init fails when it runs a second time/,
  })
  const { model: same } = openReadModel(path, identity, { beforeNew })
  t.equal(same.db.prepare('select n from moves').pluck().get(), 7)
  same.close()
  const { model: next, note } = openReadModel(path, changed, { beforeNew() {} })
  t.match(note, /the code of the query has changed/)
  next.close()
})
