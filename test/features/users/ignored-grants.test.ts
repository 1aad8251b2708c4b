// An answer that ignores the parameter which its grant fixes would show every tenant's rows, so it is refused.
import t from 'tap'
import { defineAggregate, defineQuery, defineUsers } from '../../../src/index.ts'
import { createTestCluster, givenUser } from '../../../src/testing/index.ts'

const ticket = defineAggregate({
  type: 'ticket',
  emptyState: {},
  handle: () => ({ type: 'Opened', data: {} }),
  apply: state => state,
})
const all = 'select id from tickets'
const tenant = 'org'
const ignoring = {
  none: db => db.prepare(all).pluck().all(),
  other: (db, { limit }) => db.prepare(`${all} limit ?`).pluck().all(limit),
  field: (db, asked) => db.prepare(`${all} limit ?`).pluck().all(asked.limit),
}
const reading = {
  destructured: (db, { org }) => db.prepare(`${all} where org = ?`).pluck().all(org),
  member(db, asked) {
    return db.prepare(`${all} where org = ?`).pluck().all(`${asked.org}`)
  },
  optional: (db, asked) => db.prepare(`${all} where org = ?`).pluck().all(asked?.[tenant]),
  bound: async (db, asked) => db.prepare(`${all} where org = @org`).pluck().all(asked),
}
/** These return without reading the tenant. */
const empty = {
  page: () => ({ items: [], next: null }),
  counted: (_db, { limit }) => ({ items: [], total: 0, limit, pageInfo: { hasMore: false, cursor: '' } }),
  count: () => 0,
}
const revealing = {
  total: () => ({ items: [], total: 2 }),
  cursor: () => ({ items: [], next: 'globex/1' }),
  blankRows: () => ({ items: [null, null] }),
}
const desk = defineQuery({
  name: 'desk',
  init: db => db.exec('create table if not exists tickets (id text, org text)'),
  handle: (id, _events, { db }) => db.prepare('insert into tickets values (?, ?)').run(id, id.split('/')[0]),
  answer: {
    ...ignoring,
    ...reading,
    ...empty,
    ...revealing,
    unbound: (db, asked) => db.prepare(`${all} limit @limit`).pluck().all(asked),
    early: (db, asked) => (asked.text === undefined ? [] : reading.member(db, asked)),
  },
})
const users = defineUsers({
  public: allow =>
    Object.keys(desk.answer).map(question =>
      allow.query(desk, question, { org: 'acme', limit: allow.anyValue }),
    ),
})
const asked = { org: 'acme', limit: 5 }

t.test('a node refuses the answer', async t => {
  const cluster = await createTestCluster({ aggregates: [ticket], queries: [desk], users })
  t.teardown(() => cluster.close())
  for (const id of ['acme/1', 'globex/1'])
    await cluster.nodes[0].execute(ticket, id, { type: 'Open', data: {} })
  await cluster.settle()
  const ask = question => cluster.as(null).query(desk, question, asked)
  for (const question of [...Object.keys({ ...ignoring, ...revealing }), 'unbound'])
    await t.rejects(ask(question), { code: 'FORBIDDEN', message: /never reads org/ }, question)
  for (const question of Object.keys(reading)) t.strictSame(await ask(question), ['acme/1'], question)
  t.strictSame(await ask('early'), [], 'an empty answer reveals no row')
  for (const [question, answer] of Object.entries(empty))
    t.strictSame(await ask(question), answer(undefined, asked), question)
  await t.rejects(cluster.as(null).query(desk, 'bound', asked, { afer: 'now' }), /afer is not an option/)
  t.equal((await cluster.nodes[0].query(desk, 'none', asked)).length, 2, 'the application has no grant')
})

t.test('givenUser refuses an answer that cannot read the parameter', async t => {
  const visitor = givenUser(users, null)
  for (const question of Object.keys(ignoring))
    t.throws(() => visitor.may.query(desk, question, asked), /never reads org/, question)
  for (const question of [...Object.keys(reading), 'early'])
    t.doesNotThrow(() => visitor.may.query(desk, question, asked), question)
})
