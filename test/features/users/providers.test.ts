// The settings of docs/connect/identity-providers.md, against a mock on loopback that imitates each provider's default JWT.
import { generateKeyPairSync, randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { SignJWT } from 'jose'
import t from 'tap'
import { fetchKeys, identityProviderCheck } from '../../../src/features/users/index.ts'
import { defineUsers } from '../../../src/index.ts'
import { examine } from '../../../src/offline/doctor/doctor.ts'
import { readDocument } from '../../support/anchors.ts'
import { eventually } from '../../support/eventually.ts'
import { createFolder } from '../../support/memory-io.ts'
import { startMemoryNode } from '../../support/memory-node.ts'
import { ann, application, rules } from './help-desk.ts'
import { serveUsers, startSeconds } from './served-users.ts'

const node = await startMemoryNode(t, application)
const question = 'GET /v1/queries/desk/list?org=acme'
const pairs = {
  RS256: generateKeyPairSync('rsa', { modulusLength: 2048 }),
  ES256: generateKeyPairSync('ec', { namedCurve: 'P-256' }),
  EdDSA: generateKeyPairSync('ed25519'),
}
const keys = Object.entries(pairs).map(([kid, { publicKey }]) => ({
  ...publicKey.export({ format: 'jwk' }),
  kid,
}))
const sign = (claims: object, alg = 'RS256', header = {}) =>
  new SignJWT({ ...ann, exp: startSeconds + 60, ...claims })
    .setProtectedHeader({ alg, kid: alg, ...header })
    .sign(pairs[alg].privateKey)

const fetched: string[] = []
const server = createServer(({ url }, response) => {
  fetched.push(url)
  response.end(JSON.stringify(url === '/keys' ? { keys } : { issuer, jwks_uri: jwks }))
}).listen(0, '127.0.0.1')
t.teardown(() => void server.close().closeAllConnections())
await once(server, 'listening')
const origin = `http://127.0.0.1:${server.address().port}`
const [issuer, jwks] = [`${origin}/`, `${origin}/keys`]
const groups = Array.from({ length: 200 }, () => randomUUID())

const providers = {
  Auth0: { claims: { sub: 'auth0|1', aud: ['app', `${issuer}userinfo`] } },
  'Better Auth': { jwt: { jwks, audience: issuer }, claims: { aud: issuer }, alg: 'EdDSA' },
  Clerk: { jwt: { audienceClaim: 'azp' }, claims: { azp: 'app', o: { id: 'org_1' } } },
  Cognito: { jwt: { audienceClaim: 'client_id' }, claims: { client_id: 'app', token_use: 'access' } },
  'Entra ID': { limits: { jwtBytes: 16_384 }, claims: { aud: 'app', groups } },
  Firebase: { claims: { aud: 'app', firebase: { sign_in_provider: 'password' } } },
  Google: { claims: { aud: 'app', azp: 'app' } },
  Keycloak: { jwt: { audienceClaim: 'azp' }, claims: { aud: 'account', azp: 'app' } },
  Okta: { claims: { aud: 'app', cid: 'client', scp: ['openid'] } },
  Supabase: { jwt: { jwks, audience: 'authenticated' }, claims: { aud: 'authenticated' }, alg: 'ES256' },
  WorkOS: { jwt: { jwks, audienceClaim: 'iss', audience: issuer }, claims: { org_id: 'org_1' } },
}

t.test('the JWT of each provider works, but not one for another application', async t => {
  const rows = readDocument('docs/connect/identity-providers.md').split('\n')
  for (const [name, { jwt = {}, limits, claims, alg }] of Object.entries(providers)) {
    const row = rows.find(line => line.startsWith(`| ${name} |`))
    t.equal(/audienceClaim: '(\w+)'/.exec(row.trim())?.[1], jwt.audienceClaim, `${name} in the manual`)
    const definition = defineUsers({ ...rules, jwt: { issuer, audience: 'app', ...jwt }, limits })
    const { ask } = await serveUsers(t, node, { ...definition, fetchKeys })
    const statusWith = async (changes: object) =>
      (await ask(question, { as: await sign({ iss: issuer, ...claims, ...changes }, alg) })).status
    t.equal(await statusWith({}), 200, name)
    for (const value of ['other', undefined])
      t.equal(await statusWith({ aud: 'app', [jwt.audienceClaim ?? 'aud']: value }), 401, name)
  }
  t.throws(
    () => defineUsers({ ...rules, jwt: { issuer, audienceClaim: 'azp' } }),
    /jwt.audience is undefined/,
  )
  t.throws(
    () => defineUsers({ ...rules, jwt: { ...rules.jwt, audienceClaim: '' } }),
    /jwt.audienceClaim is ""/,
  )
  t.throws(() => defineUsers({ ...rules, limits: { jwtBytes: 100_000 } }), /up to 65536/)
})

t.test('status and doctor show an issuer that lacks its slash, and a JWT names no address', async t => {
  const { ask, health } = await serveUsers(t, node, { jwt: { issuer: origin, audience: 'app' }, fetchKeys })
  fetched.length = 0
  for (const iss of [`${origin}/from-jwt`, issuer])
    t.equal((await ask(question, { as: await sign({ iss }, 'ES256', { jku: jwks }) })).status, 401)
  await eventually(() => health().outage !== null, 'the discovery has ended')
  const text = `names the issuer "${issuer}", but jwt.issuer is "${origin}"`
  t.match(identityProviderCheck.find({ self: 'a', users: health() }), [{ because: text }])
  t.same(fetched, ['/.well-known/openid-configuration'])

  for (const [jwt, expected] of [
    [{ issuer: origin }, { state: 'failed', text }],
    [{ issuer }, { state: 'ok', text: 'has 3 keys' }],
    [
      { issuer, jwks: issuer },
      { state: 'warning', text: 'has 0 public keys' },
    ],
  ]) {
    const folder = await createFolder(t)
    writeFileSync(
      join(folder, 'users.mjs'),
      `import { defineUsers } from 'glyn-node'
      export default defineUsers({ jwt: ${JSON.stringify({ ...jwt, audience: 'app' })}, may: () => [] })`,
    )
    const checks = await examine({ configDirectory: folder, dataDirectory: folder, deep: false }, undefined)
    t.match(
      checks.find(({ name }) => name === 'identity provider'),
      expected,
    )
  }
})
