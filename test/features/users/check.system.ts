// `glyn-node check` loads the rules for users, and leaves an unrelated `users.js` alone.
import t from 'tap'
import { runShop, shop, textsOf } from '../../diagnosis/check/shop.ts'
import { atLevel } from '../../support/steering.ts'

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
  t.same(textsOf(unrelated, 'failed'), [])
  t.match(textsOf(unrelated, 'warning'), [/^file users.js: no longer defines users/])
})

t.test('new rules need the cluster level', async t => {
  const { check } = await runShop(t, shop, { tuning: atLevel(5) })
  t.same(textsOf(await check(valid), 'failed'), [
    'file users.js: `defineUsers` needs cluster level 6, and the cluster is at level 5',
  ])
})
