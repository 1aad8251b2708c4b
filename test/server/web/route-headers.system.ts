// The caching headers of a route's response, and the cookies of its request.
import t from 'tap'
import { ann, rules } from '../../features/users/help-desk.ts'
import { provider } from '../../features/users/served-users.ts'
import { serveRoutes } from './served-routes.ts'
import { createVisitor, protocols } from './visitor.ts'

t.setTimeout(120_000)

const echo = `export default defineRoute({ path: '/echo', access: 'anyone', handle: request =>
  new Response(request.headers.get('cookie') ?? '', { headers: [...new URL(request.url).searchParams] }) })`
const users = { ...rules, jwt: { ...rules.jwt, jwks: { keys: [provider.jwk] } } }
const { node } = await serveRoutes(t, { echo }, { users })
const jwt = await provider.sign({ ...ann, exp: Math.floor(Date.now() / 1000) + 3600 })

for (const protocol of protocols)
  t.test(
    `${protocol}: a response to a caller with credentials is stored only if its route says so`,
    async t => {
      const { fetch } = createVisitor(t, node.web, protocol)
      async function cachingOf(path: string, headers = {}) {
        const response = await fetch(path, { headers })
        t.equal(response.status, 200, await response.text())
        return response.headers.get('cache-control')
      }
      for (const headers of [
        { authorization: `Bearer ${jwt}` },
        { authorization: 'Key 7' },
        { cookie: 'session=7' },
      ]) {
        t.equal(await cachingOf('/echo', headers), 'no-store')
        t.equal(await cachingOf('/echo?x-note=expires', headers), 'no-store')
        t.equal(await cachingOf('/echo?Cache-Control=max-age=5', headers), 'max-age=5')
        t.equal(await cachingOf('/echo?Expires=0', headers), null)
        t.equal(await cachingOf('/index.html', headers), 'no-cache', 'a static file keeps its header')
      }
      t.equal(await cachingOf('/echo'), null, "a visitor's response may be stored")
      t.equal(
        (await fetch('/echo')).headers.get('vary'),
        'origin, authorization',
        'but not be given to a user',
      )
    },
  )

t.test('a route gets hundreds of cookies over HTTP/2, and too many cost only their request', async t => {
  const { fetch, session } = createVisitor(t, node.web, 'HTTP/2')
  const first = session()
  const cookies = (length: number) => Array.from({ length }, (_, index) => `c${index}=1`)
  await t.rejects(fetch('/echo', { headers: { cookie: cookies(1001) } }))
  const response = await fetch('/echo', { headers: { cookie: cookies(900) } })
  t.equal(await response.text(), cookies(900).join('; '))
  t.ok(session() === first)
})
