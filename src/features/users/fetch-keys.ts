// Fetches the public keys of an identity provider. Only the configuration determines where from, never a JWT.
import { fullMessage, GlynError } from '../../core/errors.ts'
import { showValue } from '../../core/text/format.ts'
import { isPublicKey, isSafeUrl } from './define-users.ts'

const documentBytesMax = 256 * 1024
const keysMax = 100

/**
 * `jwks` is the URL of the key set. If it is omitted, the issuer's discovery document names it. Throws an Error, which
 * is INVALID_CONFIGURATION if that document names another issuer.
 */
export async function fetchKeys(
  { issuer, jwks }: { readonly issuer: string; readonly jwks: string | undefined },
  signal: AbortSignal,
): Promise<readonly object[]> {
  const url = jwks ?? (await discover(issuer, signal))
  const { keys } = await fetchJson(url, signal)
  // An empty set withdraws all keys. A set of unusable keys is more likely a mistake.
  if (Array.isArray(keys) && keys.length === 0) return []
  const usable = Array.isArray(keys) ? keys.filter(isPublicKey) : []
  if (usable.length > 0 && usable.length <= keysMax) return usable
  throw new Error(`${url} has ${usable.length} public keys; allowed: 1 to ${keysMax}`)
}

/** OpenID Connect Discovery 1.0, section 4. */
async function discover(issuer: string, signal: AbortSignal): Promise<string> {
  const url = `${issuer.replace(/\/$/, '')}/.well-known/openid-configuration`
  const { issuer: named, jwks_uri: jwks } = await fetchJson(url, signal)
  if (named !== issuer)
    throw new GlynError(
      'INVALID_CONFIGURATION',
      `${url} names the issuer ${showValue(named, 300)}, but jwt.issuer is ${showValue(issuer, 300)}`,
    )
  if (isSafeUrl(jwks)) return jwks
  throw new Error(`${url} has the jwks_uri ${showValue(jwks)}; allowed: an https URL`)
}

async function fetchJson(url: string, signal: AbortSignal): Promise<Readonly<Record<string, unknown>>> {
  try {
    // A redirect could lead to plain HTTP.
    const response = await fetch(url, { signal, redirect: 'manual', headers: { accept: 'application/json' } })
    if (response.status !== 200) {
      await response.body?.cancel()
      throw new Error(`the status is ${response.status}`)
    }
    const chunks: Uint8Array[] = []
    let bytes = 0
    for await (const chunk of response.body ?? []) {
      bytes += chunk.length
      if (bytes > documentBytesMax) throw new Error(`the response exceeds ${documentBytesMax} bytes`)
      chunks.push(chunk)
    }
    return JSON.parse(Buffer.concat(chunks).toString()) ?? {}
  } catch (cause) {
    throw new Error(`GET ${url} failed: ${fullMessage(cause)}`)
  }
}
