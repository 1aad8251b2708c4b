// `check`, `doctor` and the test cluster load the routes, and leave an unrelated `routes` folder alone.
import t from 'tap'
import { examine } from '../../../src/offline/doctor/doctor.ts'
import { createTestCluster } from '../../../src/testing/index.ts'
import { runShop, shop, textsOf } from '../../offline/check/shop.ts'

const route = (path, access = 'anyone') => `import { defineRoute } from 'glyn-node'
  export default defineRoute({ path: '${path}', access: '${access}', handle: () => new Response('ok') })`
const legacy = "throw new Error('imported')"
const users = `import { defineUsers } from 'glyn-node'
  export default defineUsers({ jwt: { issuer: 'https://login.example.org', audience: 'shop' }, may: () => [] })`

t.test(
  'check fails a route that would not be served, and warns of one that is removed or opened',
  async t => {
    const running = {
      ...shop,
      'users.js': users,
      'routes/legacy.js': legacy,
      'routes/hook.js': route('/hook'),
      'routes/file.js': route('/files/:id', 'users'),
    }
    const { check } = await runShop(t, running)
    const same = await check(running)
    t.same([textsOf(same, 'failed'), textsOf(same, 'warning')], [[], []])
    t.match(textsOf(same, 'ok').join('\n'), 'file routes/file.js: serves /files/:id to users')
    const changed = await check({
      ...running,
      'routes/hook.js': route('/new'),
      'routes/file.js': route('/files/:name'),
    })
    t.same(textsOf(changed, 'warning'), ['file routes/file.js: opens /files/:id to anyone'])
    t.same(textsOf(changed, 'failed'), ['file routes/hook.js: no longer serves /hook'])
    t.match(
      textsOf(await check({ ...running, 'users.js': '', 'routes/all.js': route('/hook/*') }), 'failed'),
      [
        /users.js: no longer defines users/,
        /routes\/all.js: would not be served: its path \/hook\/\* overlaps \/hook in \S+hook.js/,
        /routes\/file.js: would not be served: the route is for signed-in users/,
        /routes\/hook.js: .* overlaps/,
      ],
    )
  },
)

t.test('doctor and the test cluster find a route that imports `defineRoute` through a helper', async t => {
  const routes = {
    'legacy.js': legacy,
    '_make.js': route('/made'),
    'made.js': "export { default } from './_make.js'",
  }
  const root = t.testdir({ good: { routes }, bad: { routes: { 'api.js': route('/v1/x') } } })
  const found = async name =>
    (
      await examine({ configDirectory: `${root}/${name}`, dataDirectory: root, deep: false }, undefined)
    ).filter(check => check.name === 'routes')
  t.match(await found('good'), { length: 1, 0: { state: 'ok', text: 'loaded: made (/made)' } })
  t.match(await found('bad'), [{ state: 'failed', text: /api.js: .*path is "\/v1\/x"/ }])
  await t.rejects(createTestCluster({ configDirectory: `${root}/bad` }), /api.js: .*path is/)
  await using cluster = await createTestCluster({ configDirectory: `${root}/good` })
  t.equal(await (await cluster.fetch('/made')).text(), 'ok')
})
