// The OpenID Connect provider, from the variables that README.md lists.
// `npm start` requires the first three. Their defaults serve only `npm run dev` and the tests, which contact no provider.
const { env } = process
const scope = env['OIDC_SCOPE'] || 'openid profile offline_access'

export const provider = {
  issuer: env['OIDC_ISSUER'] || 'https://login.invalid',
  clientId: env['OIDC_CLIENT_ID'] || 'portal',
  audience: env['OIDC_AUDIENCE'] || 'portal',
  audienceClaim: env['OIDC_AUDIENCE_CLAIM'] || 'aud',
  scope,
  // OpenID Connect grants offline_access, and so a refresh token, only with prompt=consent.
  prompt: env['OIDC_PROMPT'] ?? (scope.split(' ').includes('offline_access') ? 'consent' : ''),
}
