// A real identity provider on loopback: discovery, the rotation of its key, and an outage.
import { generateKeyPairSync } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import Provider from 'oidc-provider'
import t, { type Test } from 'tap'
import { fetchKeys } from '../../src/features/users/fetch-keys.ts'
import { keyTimes } from '../../src/features/users/key-set.ts'
import { createNode } from '../../src/index.ts'
import { application, rules } from '../features/users/help-desk.ts'
import { httpAt, serveUsers } from '../features/users/served-users.ts'
import { eventually } from '../support/eventually.ts'
import { freePort } from '../support/postgres-server.ts'

t.setTimeout(600_000)

const port = await freePort()
const issuer = `http://127.0.0.1:${port}`
const audience = 'urn:desk'

const createKey = (kid: string) => ({
  ...generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey.export({ format: 'jwk' }),
  kid,
})

let server: Server | undefined

async function stopProvider(): Promise<void> {
  if (server?.listening !== true) return
  server.close().closeAllConnections()
  await once(server, 'close')
}

/** The provider signs with the first key, and publishes all of them. */
async function startProvider(...keys: readonly object[]): Promise<void> {
  await stopProvider()
  const client = {
    client_secret: 'secret',
    grant_types: ['client_credentials'],
    redirect_uris: [],
    response_types: [],
  }
  const provider = new Provider(issuer, {
    jwks: { keys },
    clients: [{ client_id: 'ann', ...client }],
    ttl: { ClientCredentials: 3600 },
    extraTokenClaims: () => ({ org: 'acme', role: 'admin' }),
    features: {
      devInteractions: { enabled: false },
      clientCredentials: { enabled: true },
      resourceIndicators: {
        enabled: true,
        getResourceServerInfo: (_context, resource) => ({
          scope: '',
          audience: resource,
          accessTokenFormat: 'jwt',
        }),
      },
    },
  })
  const handle = provider.callback()
  // A pooled connection to the previous server would fail the first request after a restart.
  server = createServer((request, response) => handle(request, response.setHeader('connection', 'close')))
  await once(server.listen(port, '127.0.0.1'), 'listening')
}

async function signIn(resource = audience): Promise<string> {
  const response = await fetch(`${issuer}/token`, {
    method: 'POST',
    headers: { authorization: `Basic ${btoa('ann:secret')}` },
    body: new URLSearchParams({ grant_type: 'client_credentials', resource }),
  })
  const body = await response.json()
  if (!response.ok) throw new Error(JSON.stringify(body))
  return body.access_token
}

const [first, second, third] = ['first', 'second', 'third'].map(createKey)
const question = 'GET /v1/queries/desk/list?org=acme'
const jwt = { issuer, audience, type: 'at+jwt' }

async function start(t: Test, options: object) {
  t.teardown(stopProvider)
  const node = await createNode({
    topic: 'desk',
    partitions: 2,
    dataDirectory: null,
    configDirectory: null,
    ...application,
    ...options,
  })
  t.teardown(() => node.close())
  return node
}

t.test('a node finds the keys by discovery, or at their URL', { timeout: 120_000 }, async t => {
  await startProvider(first)
  for (const keys of [{}, { jwks: `${issuer}/jwks` }]) {
    const node = await start(t, { users: { ...rules, jwt: { ...jwt, ...keys } }, http: { port: 0 } })
    const { send, ask } = httpAt(node.http)
    t.match((await send(await signIn(), 'ticket/acme/1', 'Open')).json, {
      events: [{ metadata: { 'glyn.by': 'glyn:user/ann' }, data: { user: { issuer } } }],
    })
    t.equal((await ask(question, { as: await signIn('urn:shop') })).status, 401)
  }
})

t.test('status reports a provider that is down', { timeout: 120_000 }, async t => {
  await startProvider(first)
  const as = await signIn()
  await stopProvider()
  const node = await start(t, { users: { ...rules, jwt }, http: { port: 0 } })
  t.equal((await httpAt(node.http).ask(question, { as })).status, 503)
  t.match(
    (await node.status()).problems.join('\n'),
    /cannot fetch the keys of the identity provider.*ECONNREFUSED/,
  )
})

// The clock of the users is moved by hand. It starts in the past, so that no JWT expires.
t.test('the rotation of a key, and an outage', { timeout: 120_000 }, async t => {
  const { ask, advance, health } = await serveUsers(t, await start(t, {}), {
    jwt,
    fetchKeys,
    limits: { burst: 100_000 },
  })
  const statusesOf = (...jwts: readonly string[]) =>
    Promise.all(jwts.map(async as => (await ask(question, { as })).status))
  await startProvider(third)
  const unpublished = await signIn()
  await startProvider(first)
  const old = await signIn()
  t.same([await statusesOf(unpublished), await statusesOf(old)], [[401], [200]])

  await startProvider(second, first)
  const [rotated, unseen] = [await signIn(), await signIn()]
  await advance(keyTimes.cooldownMs)
  t.same(await statusesOf(rotated, old), [200, 200])

  await startProvider(second)
  await advance(keyTimes.refreshMs)
  await eventually(async () => (await statusesOf(old))[0] === 401, 'the withdrawn key is refused')

  await stopProvider()
  await advance(keyTimes.refreshMs)
  await eventually(() => health().outage !== null, 'the outage is noticed')
  t.same(await statusesOf(rotated, unseen, unpublished), [200, 200, 503])

  await startProvider(third, second)
  await advance(keyTimes.cooldownMs)
  await eventually(() => health().outage === null, 'the outage is over')
  t.same(await statusesOf(rotated, unpublished), [200, 200])
})
