// Runs in its own process: it replaces globals with those of a browser.
import t from 'tap'
import { probePath } from '../../src/client/decoding-proxy.ts'
import { send, token } from '../../src/page/calls.ts'

const ofNode = () => new Response('{}', { headers: { 'glyn-method': 'GET' } })
const withStatus = (status: number) => () => new Response('{}', { status })
const page = () => new Response('<h1>', { headers: { 'content-type': 'text/html' } })

const stored = new Map<string, string>()
Object.defineProperty(globalThis, 'sessionStorage', {
  value: { getItem: name => stored.get(name) ?? null, setItem: (name, value) => stored.set(name, value) },
})
/** The paths to which the open page has sent a token. */
let withToken: string[] = []

/** Opens the dashboard behind a proxy that forwards only the paths below `prefix`. */
function open(path: string, prefix: string, { node = ofNode, neighbour = withStatus(404) } = {}): URL {
  const location = new URL(path, 'http://proxy.test')
  withToken = []
  Object.assign(globalThis, {
    location,
    history: {
      replaceState: (_state, _title, url) => Object.assign(location, { href: new URL(url, location).href }),
    },
    async fetch(url, { headers }) {
      const { pathname } = new URL(url, location)
      if (headers?.authorization !== undefined) withToken.push(pathname)
      return pathname.startsWith(prefix) ? node() : neighbour()
    },
  })
  return location
}

t.test('the dashboard finds its node if a path prefix lacks the final slash', async t => {
  const location = open('/tools/glyn#/events', '/tools/glyn/')
  t.match(await Promise.all([send('v1/status'), send('v1/access')]), [{ status: 200 }, { status: 200 }])
  t.equal(location.href, 'http://proxy.test/tools/glyn/#/events')

  const beside = open('/dashboard', '/v1/')
  t.same([(await send('v1/status')).status, beside.pathname], [200, '/dashboard'])
  open('/glyn', '/other/')
  await t.rejects(send('v1/status'), /a proxy responded with HTTP 404/)
})

t.test('the token stays below the prefix, whatever the node and the neighbouring site answer', async t => {
  // A proxy may remove the node's headers, and the node may be down.
  for (const neighbour of [ofNode, page, ...[200, 302, 401, 404, 500].map(withStatus)])
    for (const node of [ofNode, withStatus(200), withStatus(502)]) {
      open('/glyn', '/glyn/', { node, neighbour })
      token.set('secret')
      await send('v1/status', { alsoFine: [502] })
      t.same(withToken, ['/glyn/v1/status'])
    }
})

t.test('a page beside the API works on a site that answers every other path with its own page', async t => {
  open('/admin', '/v1/', { neighbour: page })
  t.same(await (await send('v1/status')).json(), {})
})

t.test('the token of one cluster is not sent to another cluster of the same origin', async t => {
  open('/live/', '/live/')
  token.set('secret')
  // In the last case, the proxy has lost the rule for the prefix.
  for (const [path, prefix] of [
    ['/staging/', '/staging/'],
    ['/', '/'],
    ['/live', '/v1/'],
  ]) {
    open(path, prefix)
    await send('v1/status')
    t.same(withToken, [], path)
  }
})

t.test('the Basic password of a proxy is named', async t => {
  const node = () =>
    new Response('', { status: 401, headers: { 'www-authenticate': 'Basic realm="staging"' } })
  open('/', '/', { node })
  await t.rejects(send('v1/status'), { code: 'INVALID_CONFIGURATION', message: /a Basic password/ })
})

t.test(
  'a proxy that decodes %2F is detected by the parameters of the route that the probe reaches',
  async t => {
    open('/', '/')
    await send('v1/status')
    let allowed = ['from', 'limit']
    globalThis.fetch = async url => {
      const error = { code: 'INVALID_ARGUMENT', message: 'refused', details: { found: 'probe', allowed } }
      return url.endsWith(probePath) ? Response.json({ error }, { status: 400 }) : ofNode()
    }
    await t.rejects(send('v1/aggregates/ticket/acme%2Fevents'), { code: 'INVALID_CONFIGURATION' })
    allowed = ['at']
    await t.resolves(send('v1/aggregates/ticket/acme%2Fevents'))
  },
)

t.test('cancelling a call also cancels its probe for a decoding proxy', async t => {
  open('/', '/')
  const leaving = new AbortController()
  const asked: string[] = []
  globalThis.fetch = async (url, { signal }) => {
    asked.push(url.replace(location.origin, ''))
    leaving.abort(new Error('the view has closed'))
    signal.throwIfAborted()
    return new Response('{}')
  }
  await t.rejects(
    send('v1/aggregates/ticket/acme%2Fevents', { signal: leaving.signal }),
    /the view has closed/,
  )
  t.same(asked, [probePath])
})
