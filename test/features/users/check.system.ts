// `glyn-node check` loads the rules for users, and leaves an unrelated `users.js` alone.
import t from 'tap'
import { runShop, shop, textsOf } from '../../offline/check/shop.ts'

const withUsers = (jwt: string) => ({
  ...shop,
  'users.js': `import { defineUsers } from 'glyn-node'
    export default defineUsers({ jwt: { issuer: 'https://login.example.org', ${jwt} }, may: () => [] })`,
})
const valid = withUsers("audience: 'shop'")

t.test('rules that do not load, or are gone, stop a release', async t => {
  const { check } = await runShop(t, valid)
  t.match(textsOf(await check(valid), 'ok').join('\n'), 'file users.js: the rules for users load')
  t.match(textsOf(await check(withUsers("audiences: 'shop'")), 'failed'), [
    /^file users.js: does not load, so every user would be refused: .*jwt has "audiences"/,
  ])
  const unrelated = await check({ ...shop, 'users.js': "throw new Error('imported')" })
  t.match(textsOf(unrelated, 'failed'), [/^file users.js: no longer defines users/])
})

t.test('changed rules, and members that can be erased, are warnings', async t => {
  const rules = {
    ...shop,
    'aggregates/team.js': `export default { type: 'team', emptyState: {}, handle: () => [], apply: state => state, subject: () => 'x', personal: {} }`,
    '_grants.js': 'export const may = () => []',
    'users.js': `import { may } from './_grants.js'\n${valid['users.js'].replace('may: () => []', 'may')}`,
  }
  const { check } = await runShop(t, rules)
  t.same(textsOf(await check(rules), 'warning'), [])
  const changed = await check(
    { ...rules, 'users.js': rules['users.js'].replace("'shop'", "'other'") },
    '--fail-on-risk',
  )
  t.same(textsOf(changed, 'warning'), [
    'file users.js: users.js has changed, so users may get other permissions',
  ])
  t.same(textsOf(changed, 'failed'), [])
  const grants =
    "export const may = (user, allow) => [allow.load('team', allow.idsWhere('team', () => true)), user.list.map(String)]"
  t.match(textsOf(await check({ ...rules, '_grants.js': grants }), 'warning'), [
    /_grants.js has changed/,
    /reads the aggregate team, which has a `subject`/,
  ])
})

t.test('a question that becomes public is reported with its free parameters', async t => {
  const answer = `answer: { all: () => [], find: (db, { id }) => id, echo: (db, asked) => asked, of: { parameters: z.object({ shop: z.string(), page: z.int() }), answer: (db, asked) => [asked] } }, init:`
  const granting = (...grants: readonly string[]) => ({
    ...shop,
    'queries/orders.js': `import { z } from 'glyn-node/zod'\n${shop['queries/orders.js'].replace('init:', answer)}`,
    'users.js': `import { defineUsers } from 'glyn-node'
      export default defineUsers({ public: allow => [${grants.map(grant => `allow.query('orders', ${grant})`)}] })`,
  })
  const { check } = await runShop(t, granting("'of', { shop: 'a' }"))
  t.match(textsOf(await check(granting("'find', { shop: 'a' }")), 'failed'), [
    /orders.find: the answer never reads shop/,
  ])
  t.same(textsOf(await check(granting("'of', { shop: 'a' }")), 'failed'), [
    'file users.js: orders.of refuses visitors who pass page, which its grant does not name',
  ])
  const checked = await check(
    granting(
      "'of', { shop: 'a' }",
      "'of', { shop: 'a', page: allow.anyValue }",
      "'of', { shop: allow.anyValue, page: 1 }",
      "'all'",
      "'find'",
      "'echo', { text: allow.anyValue }",
      "'al'",
    ),
  )
  t.same(textsOf(checked, 'failed'), [], 'a second grant names what the first one omits')
  t.same(textsOf(checked, 'warning').slice(1), [
    'file users.js: orders.of becomes public for {"shop":"a"}. Free parameters: page',
    'file users.js: orders.of becomes public for {"page":1}. Free parameters: shop',
    'file users.js: orders.all becomes public. Free parameters: none',
    'file users.js: orders.find becomes public. Free parameters: none',
    'file users.js: orders.find refuses visitors who pass id, which its grant does not name',
    "file users.js: orders.find has no schema, so a visitor's parameters can make it throw",
    'file users.js: orders.echo becomes public. Free parameters: text',
    "file users.js: orders.echo has no schema, so a visitor's parameters can make it throw",
    'file users.js: `public` lists orders.al, but this release has no such question',
  ])
})

t.test('an answer that ignores the grant of a signed-in user fails', async t => {
  const answer = 'answer: { all: () => [1], of: (db, { shop }) => [shop] }, init:'
  const may =
    "(user, allow) => ['all', 'of'].map(question => allow.query('orders', question, { shop: user.shop }))"
  const files = {
    ...valid,
    'queries/orders.js': shop['queries/orders.js'].replace('init:', answer),
    'users.js': valid['users.js'].replace('() => []', may),
  }
  const { check } = await runShop(t, files)
  const [failure, ...others] = textsOf(await check(files), 'failed')
  t.match(failure, /orders.all: the answer never reads shop/)
  t.strictSame(others, [])
})
