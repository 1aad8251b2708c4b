// Runs in its own process: it replaces globals with those of a browser.
import t from 'tap'
import { probePath } from '../../src/client/decoding-proxy.ts'
import { send } from '../../src/page/calls.ts'

/** Opens the dashboard behind a proxy that forwards only the paths below `prefix`. */
function open(path: string, prefix: string): URL {
  const location = new URL(path, 'http://proxy.test')
  Object.defineProperty(globalThis, 'sessionStorage', { value: { getItem: () => null }, configurable: true })
  Object.assign(globalThis, {
    location,
    history: {
      replaceState: (_state, _title, url) => Object.assign(location, { href: new URL(url, location).href }),
    },
    fetch: async url =>
      new Response('{}', { status: new URL(url, location).pathname.startsWith(prefix) ? 200 : 404 }),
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

t.test('cancelling a call also cancels its probe for a decoding proxy', async t => {
  open('/', '/')
  const leaving = new AbortController()
  const asked: string[] = []
  globalThis.fetch = async (url, { signal }) => {
    asked.push(`/${url}`)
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
