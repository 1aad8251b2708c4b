// A full-text index that differs from its content is a mistake of the query, and no damage to its file.
import t from 'tap'
import { ask, heads, openRunner, watch } from './open-runner.ts'

const settings = { path: ':memory:' }
const init = db =>
  db.exec('create table notes (body); create virtual table words using fts5(body, content = notes)')
const search = db => db.prepare(`select * from words('gone')`).all()
const error = { message: /the full-text index words does not match its content/ }

t.test('an event or a message that deletes unknown words fails, and the read model stays', async t => {
  const onMessage = (_message, { db }) =>
    void db.exec(`insert into words (words, rowid, body) values ('delete', 1, 'gone')`)
  const handle = (_id, _events, context) => onMessage({}, context)
  const { send, route, reports } = await openRunner(t, { query: { init, handle, onMessage }, settings })
  await send(heads(route(1)))
  await send({ type: 'message', id: 1, message: '{}' })
  t.match(reports('failed'), [{ by: 'handler', error }])
  t.match(reports('message-done'), [{ error }])
  t.equal(reports('opened').length, 1)
})

t.test('a question or a watch that finds a missing row fails, and the read model stays', async t => {
  const handle = (_id, _events, { db }) => void db.exec(`insert into words (rowid, body) values (1, 'gone')`)
  const { send, route, reports } = await openRunner(t, {
    query: { init, handle, answer: { search } },
    settings,
  })
  await send(heads(route(1)))
  await send(ask('search'), watch(['search']))
  t.match(reports('answer-failed'), [{ error }])
  t.equal(reports('opened').length, 1)
})

t.test('damage that looks like a mismatch advises a rebuild', async t => {
  const handle = (_id, _events, { db }) =>
    void db.unsafeMode().exec(`create virtual table own using fts5(body);
      insert into own values ('gone'); delete from own_content`)
  const answer = { search: db => db.prepare(`select * from own('gone')`).all() }
  const { send, route, reports } = await openRunner(t, { query: { init, handle, answer }, settings })
  await send(heads(route(1)))
  await send(ask('search'))
  t.match(reports('answer-failed'), [{ error: { message: /rebuild the query/ } }])
})

t.test('a damaged index that has its own content is still rebuilt', async t => {
  const query = {
    init: db => db.exec('create virtual table words using fts5(body)'),
    handle: (_id, _events, { db }) =>
      void db.unsafeMode().exec(`insert into words values ('gone'); delete from words_content`),
    answer: { search },
  }
  const { send, route, reports } = await openRunner(t, { query, settings })
  await send(heads(route(1)))
  await send(ask('search'))
  t.match(reports('opened').at(-1), { note: /was damaged/ })
})
