// An OpenID Connect provider on loopback for one single-page application. Anyone signs in by typing a name.
import { generateKeyPairSync } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { text } from 'node:stream/consumers'
import Provider from 'oidc-provider'
import type { Test } from 'tap'

export async function startProvider(t: Test, { clientId, site, audience }: Record<string, string>) {
  const server = createServer()
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => server.close().closeAllConnections())
  const issuer = `http://127.0.0.1:${server.address().port}`
  const names: string[] = []
  const key = generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey.export({ format: 'jwk' })
  const provider = new Provider(issuer, {
    jwks: { keys: [key] },
    clients: [
      {
        client_id: clientId,
        token_endpoint_auth_method: 'none',
        grant_types: ['authorization_code', 'refresh_token'],
        redirect_uris: [`${site}/`],
        post_logout_redirect_uris: [`${site}/`],
      },
    ],
    clientBasedCORS: (_context, origin) => origin === site,
    claims: { profile: ['name'] },
    findAccount: (_context, sub) => ({
      accountId: sub,
      claims: () => ({ sub, name: names[Number(sub.slice(5))] }),
    }),
    ttl: {
      AccessToken: 3600,
      Grant: 3600,
      IdToken: 3600,
      Interaction: 3600,
      RefreshToken: 3600,
      Session: 3600,
    },
    features: {
      devInteractions: { enabled: false },
      // The default page loads a font from the internet.
      rpInitiatedLogout: {
        logoutSource(context, form) {
          context.body = `<!doctype html>${form}<button form="op.logoutForm" name="logout" value="yes">Yes, sign me out</button>`
        },
      },
      resourceIndicators: {
        enabled: true,
        defaultResource: () => audience,
        useGrantedResource: () => true,
        getResourceServerInfo: () => ({ scope: '', audience, accessTokenFormat: 'jwt' }),
      },
    },
  })
  const requests: string[] = []
  let renewals = 0
  provider.on(
    'grant.success',
    context => (renewals += Number(context.oidc.params.grant_type === 'refresh_token')),
  )

  const handle = provider.callback()
  server.on('request', async (request, response) => {
    requests.push(`${request.url} ${request.headers.referer}`)
    if (!request.url.startsWith('/interaction/')) return handle(request, response)
    if (request.method === 'GET')
      return response
        .writeHead(200, { 'content-type': 'text/html' })
        .end('<form method="post"><label>Name <input name="name"></label><button>Continue</button></form>')
    const accountId = `user|${names.push(new URLSearchParams(await text(request)).get('name')) - 1}`
    const grant = new provider.Grant({ accountId, clientId })
    grant.addOIDCScope((await provider.interactionDetails(request, response)).params.scope)
    const result = { login: { accountId }, consent: { grantId: await grant.save() } }
    await provider.interactionFinished(request, response, result)
  })
  return { issuer, requests, renewals: () => renewals }
}
