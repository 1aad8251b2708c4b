// A query's code cannot store anything apart from its checkpoint.
import t from 'tap'
import { counter } from '../../support/counter.ts'
import { add } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { heads, openRunner } from './open-runner.ts'

const insert = 'insert into visits values (1)'
const conflict = 'insert or rollback into seen values (1), (1)'
const init = db =>
  db.exec('create table if not exists visits (n); create table if not exists seen (n unique)')
const count = db => db.prepare('select count(*) from visits').pluck().get()

function afterConflict(db) {
  try {
    db.prepare(conflict).run()
  } catch {
    // The query tolerates duplicates.
  }
  return db
}

const rolledBack = /UNIQUE constraint failed: seen.n.*rolled back the whole transaction/
const refused = /must not commit or roll back/

for (const [name, misuse, message] of [
  ['a statement after a caught rollback', db => afterConflict(db).prepare(insert).run(), rolledBack],
  ['a script after a caught rollback', db => afterConflict(db).exec(insert), rolledBack],
  [
    'a transaction after a caught rollback',
    db => afterConflict(db).transaction(() => db.exec(insert))(),
    rolledBack,
  ],
  ['a prepared commit', db => db.prepare('/* done */ COMMIT').run(), refused],
  ['a commit after an empty statement', db => db.prepare('/* ; */ ; commit').run(), refused],
  ['a script that commits', db => db.exec(`${insert}; end;`), refused],
  ['a script that rolls back', db => db.exec(`rollback; ${insert}`), refused],
])
  t.test(`${name} stores nothing`, async t => {
    const handle = (_id, _events, { db }) => void misuse(db.exec(insert))
    const onMessage = (_message, context) => handle('', [], context)
    const { send, route, reports, seen } = await openRunner(t, { query: { init, handle, onMessage } })
    await send(heads(route(1)), { type: 'message', id: 1, message: '{"id":"m","publisher":"a"}' })
    t.match(reports('failed'), [{ by: 'handler', error: { message } }])
    t.match(reports('message-done'), [{ error: { message } }])
    t.equal(count(seen.databases.at(-1)), 0)
  })

t.test('a full database is not blamed on a handler that catches the error', async t => {
  function handle(_id, _events, { db }) {
    db.pragma('max_page_count = 100')
    t.throws(() => db.exec('insert into visits values (zeroblob(1e6))'), { code: 'SQLITE_FULL' })
    db.exec(insert)
  }
  const { send, route, reports, seen } = await openRunner(t, { query: { init, handle } })
  await send(heads(route(1)))
  t.match(reports('failed'), [{ by: 'read-model', error: { message: /full/ } }])
  t.equal(count(seen.databases.at(-1)), 0)
})

t.test('savepoints, triggers, quoted keywords and ordinary caught errors are allowed', async t => {
  function handle(_id, _events, { db }) {
    db.exec(`savepoint mine; ${insert}; rollback transaction to mine; release mine`)
    db.exec('create trigger noted after insert on seen begin select case when 1 then 2 end; select 1; end;')
    t.throws(() => db.exec('insert into seen values (1), (1)'), /UNIQUE/)
    db.transaction(() => db.exec(`insert into visits values ('; commit;') -- ; rollback`))()
  }
  const { send, route, seen } = await openRunner(t, { query: { init, handle } })
  t.same(await send(heads(route(1))), ['progress', 'idle'])
  t.equal(count(seen.databases.at(-1)), 1)
})

t.test('an iterator that a handler leaves open is closed', async t => {
  const handle = (_id, _events, { db }) =>
    void db.exec(insert).prepare('select n from visits').iterate().next()
  const { send, route, seen } = await openRunner(t, { query: { init, handle } })
  t.same(await send(heads(route(1))), ['progress', 'idle'])
  t.equal(count(seen.databases.at(-1)), 1)
})

t.test('only the event that rolls back its batch is parked', t =>
  onVirtualTime(t, async world => {
    const query = {
      name: 'visits',
      onError: 'park',
      attempts: 1,
      init,
      handle: (id, _events, { db }) => void db.exec(id === 'bad' ? conflict : insert),
      answer: { count },
    }
    const node = await world.start('a', { aggregates: [counter], queries: [query], partitions: 1 })
    await Promise.all(['a', 'b', 'bad', 'c'].map(id => node.execute('counter', id, add(1))))
    t.equal(await node.query('visits', 'count', {}, { after: 'now' }), 3)
  }),
)

for (const [name, writeLater] of [
  ['an async helper', db => Promise.resolve().then(() => db.prepare(insert).run())],
  [
    'a loop',
    db =>
      Promise.resolve().then(() => {
        while (count(db) === 0) db.exec(insert)
      }),
  ],
  // biome-ignore lint/suspicious/noThenProperty: a query builder executes when it is awaited
  ['a query builder', db => ({ then: resolve => resolve(db.exec(insert)) })],
])
  t.test(`${name} that a handler returns cannot write after the rollback`, async t => {
    const handle = (_id, _events, { db }) => writeLater(db)
    const onMessage = (_message, { db }) => writeLater(db)
    const { send, route, reports, seen } = await openRunner(t, { query: { init, handle, onMessage } })
    await send(heads(route(1)), { type: 'message', id: 1, message: '{"id":"m","publisher":"a"}' })
    for (const type of ['failed', 'message-done'])
      t.match(reports(type), [{ error: { message: /returned a promise/ } }])
    t.equal(count(seen.databases.at(-1)), 0)
  })
