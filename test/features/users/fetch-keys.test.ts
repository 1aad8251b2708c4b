// What a node accepts from an identity provider. `test/edge/oidc-provider.edge.ts` uses a real one.
import { once } from 'node:events'
import { createServer } from 'node:http'
import t from 'tap'
import { fetchKeys } from '../../../src/features/users/fetch-keys.ts'
import { provider } from './served-users.ts'

t.test('discovery and key sets are validated', async t => {
  const server = createServer(({ url = '' }, response) => {
    const body = documents[url.replace('/.well-known/openid-configuration', '')]
    if (body === undefined) response.writeHead(302, { location: '/keys' })
    response.end(JSON.stringify(body))
  }).listen(0, '127.0.0.1')
  t.teardown(() => void server.close().closeAllConnections())
  await once(server, 'listening')
  const origin = `http://127.0.0.1:${server.address().port}`
  const documents = {
    '/keys': { keys: [provider.jwk, { kty: 'oct', k: 'c2VjcmV0' }, null] },
    '/good': { issuer: `${origin}/good/`, jwks_uri: `${origin}/keys` },
    '/other': { issuer: `${origin}/good/`, jwks_uri: `${origin}/keys` },
    '/unsafe': { issuer: `${origin}/unsafe/`, jwks_uri: 'data:application/json,{}' },
    '/empty': { keys: [] },
    '/secret': { keys: [{ kty: 'oct' }] },
    '/many': { keys: Array(101).fill(provider.jwk) },
    '/large': { keys: [provider.jwk], padding: 'x'.repeat(300_000) },
  }
  const signal = AbortSignal.timeout(60_000)
  const discover = (path: string) => fetchKeys({ issuer: `${origin}${path}/`, jwks: undefined }, signal)
  const from = (path: string) => fetchKeys({ issuer: 'shop', jwks: origin + path }, signal)
  t.same(await discover('/good'), [provider.jwk])
  t.same(await from('/keys'), [provider.jwk])
  await t.rejects(discover('/other'), /names the issuer/)
  await t.rejects(discover('/unsafe'), /allowed: an https URL/)
  await t.rejects(from('/moved'), /the status is 302/)
  t.same(await from('/empty'), [])
  await t.rejects(from('/good'), /has 0 public keys/)
  await t.rejects(from('/secret'), /has 0 public keys/)
  await t.rejects(from('/many'), /has 101 public keys; allowed: 1 to 100/)
  await t.rejects(from('/large'), /exceeds/)
})

t.test('the body of an error is cancelled, so that it holds no connection', async t => {
  const cancel = t.captureFn(() => {})
  t.capture(globalThis, 'fetch', async () => new Response(new ReadableStream({ cancel }), { status: 502 }))
  const options = { issuer: 'shop', jwks: 'mock:keys' }
  await t.rejects(fetchKeys(options, new AbortController().signal), /the status is 502/)
  t.equal(cancel.calls.length, 1)
})
