// The process for slow answers skips the writes of `init`, and leaves to the thread whatever needs their results.
import { join } from 'node:path'
import Sqlite from 'better-sqlite3'
import t from 'tap'
import { normalizeQuery } from '../../../src/readers/query/query-declaration.ts'
import { openAnswerReader } from '../../../src/readers/query/slow-answers/answer-reader.ts'
import { ask } from './open-runner.ts'

const upsert = `insert into kinds (name) values ('retail') on conflict do update set name = name returning id`

function openReader(t, init, answer = {}) {
  const path = join(t.testdir(), 'sales.db')
  new Sqlite(path)
    .exec(`pragma synchronous = off; create table kinds (id integer primary key, name unique); ${upsert}`)
    .close()
  const query = normalizeQuery({
    name: 'sales',
    init(db) {
      t.teardown(() => db.close())
      init(db)
    },
    handle() {},
    answer,
  })
  return openAnswerReader(query, { path, cacheBytes: 1 << 20, answerBytesMax: 1000 })
}

function orNull(action) {
  try {
    return action()
  } catch {
    return null
  }
}

for (const [what, init] of Object.entries({
  'a returned row': db => db.prepare(upsert).pluck().get(),
  'returned rows': db => db.prepare(upsert).all(),
  'the id of an insert': db => db.prepare(upsert).run().lastInsertRowid,
  'the number of changes': db => db.prepare(upsert).run().changes,
  'that id in SQL': db => db.exec(upsert).prepare('select last_insert_rowid()').get(),
  'that number in SQL': db => db.exec(upsert).prepare('select changes()').get(),
  'a row, and catches the error': db => orNull(() => db.prepare(upsert).get()),
}))
  t.test(`the reader does not open if init uses ${what}`, async t => {
    t.throws(() => openReader(t, init), { message: /^init uses .* of a write/ })
  })

t.test('only the answers that use the result of a write are left to the thread', async t => {
  const kept = {}
  const reader = openReader(t, db => Object.assign(kept, { result: db.prepare(upsert).run() }), {
    direct: () => kept.result.lastInsertRowid,
    caught: () => orNull(() => kept.result.lastInsertRowid),
    selected: db => db.prepare('select id from kinds').pluck().get(),
  })
  t.equal((await reader(ask('direct'))).type, 'answer-deferred')
  t.equal((await reader(ask('caught'))).type, 'answer-deferred')
  t.equal(Buffer.from((await reader(ask('selected'))).json).toString(), '1')
})
