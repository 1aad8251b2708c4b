// An identity provider without a server, for `dev` and for tests.
import { createHash, createPrivateKey, createPublicKey } from 'node:crypto'
import type { DevelopmentSignIn, SignedJwt } from '../../api/access/users-api.ts'
import type { JwtOptions } from './define-users.ts'

/** The PKCS #8 encoding of an Ed25519 key, up to its 32 secret bytes (RFC 8410). */
const keyPrefix = Buffer.from('302e020100300506032b657004220420', 'hex')

export interface LocalIssuer {
  readonly jwt: JwtOptions & { readonly jwks: { readonly keys: readonly object[] } }
  sign(request: DevelopmentSignIn, nowMs: number): Promise<SignedJwt>
}

/** The same `seed` gives the same key. */
export function createLocalIssuer(issuer: string, seed: string): LocalIssuer {
  const secret = createHash('sha256').update(`${issuer} ${seed}`).digest()
  const key = createPrivateKey({ key: Buffer.concat([keyPrefix, secret]), format: 'der', type: 'pkcs8' })
  return {
    jwt: { issuer, audience: issuer, jwks: { keys: [createPublicKey(key).export({ format: 'jwk' })] } },
    async sign({ subject, claims, validForMs }, nowMs) {
      const { SignJWT } = await import('jose')
      const exp = Math.ceil((nowMs + validForMs) / 1000)
      const iat = Math.floor(nowMs / 1000)
      const payload = { ...claims, iss: issuer, aud: issuer, sub: subject, iat, exp }
      const jwt = await new SignJWT(payload).setProtectedHeader({ alg: 'EdDSA' }).sign(key)
      return { jwt, expiresAt: new Date(exp * 1000).toISOString() }
    },
  }
}
