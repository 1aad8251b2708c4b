// A public grant allows only the parameters that it names, so forgetting one opens nothing.
import t from 'tap'
import { defineQuery, defineUsers } from '../../../src/index.ts'
import { createTestCluster, givenUser } from '../../../src/testing/index.ts'

const echo = (_db, parameters) => ({ ...parameters })
const bank = defineQuery({
  name: 'bank',
  handle() {},
  answer: { get: echo, list: echo, find: echo, own: echo },
})
const users = defineUsers({
  jwt: { issuer: 'http://127.0.0.1:1', audience: 'bank' },
  public: allow => [
    allow.query(bank, 'get'),
    allow.query(bank, 'list', { branch: 'main', page: allow.anyValue }),
    allow.query(bank, 'find', { text: allow.anyValue }),
  ],
  may: ({ sub }, allow) => [allow.query(bank, 'own', { owner: sub })],
})
const allowed = [
  ['get', {}],
  ['list', { branch: 'main' }],
  ['list', { branch: 'main', page: 2 }],
  ['find', { text: 'rent' }],
] as const
const refused = [
  ['get', { id: 'ann' }],
  ['list', { page: 2 }],
  ['list', { branch: 'main', id: 'ann' }],
  ['find', { text: 'rent', id: null }],
] as const

t.test('a node refuses an unnamed parameter, to visitors and to users', async t => {
  const cluster = await createTestCluster({ queries: [bank], users })
  t.teardown(() => cluster.close())
  const [visitor, eve] = [cluster.as(null), cluster.as({ sub: 'eve' })]
  for (const [question, parameters] of allowed)
    for (const caller of [visitor, eve]) t.same(await caller.query(bank, question, parameters), parameters)
  for (const [question, parameters] of refused) {
    await t.rejects(visitor.query(bank, question, parameters), { code: 'UNAUTHORIZED', message: /anyValue/ })
    await t.rejects(eve.query(bank, question, parameters), { code: 'FORBIDDEN' })
  }
  const own = { owner: 'eve', page: 2 }
  t.same(await eve.query(bank, 'own', own), own, '`may` leaves other parameters free')
})

t.test('givenUser agrees', async t => {
  const { may, mayNot } = givenUser(users, null)
  for (const [question, parameters] of allowed) t.doesNotThrow(() => may.query(bank, question, parameters))
  for (const [question, parameters] of refused) t.doesNotThrow(() => mayNot.query(bank, question, parameters))
})
