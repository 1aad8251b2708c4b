// Gets the JWTs of a client, and notices when they belong to another user.
import { GlynError } from '../../core/errors.ts'
import { askApplication, type Credential } from './credentials.ts'

/**
 * Returns the JWT of the signed-in user, or null if there is none: the call then fails with UNAUTHORIZED. The client calls
 * it before every request, so it should cache the JWT. `renew` is true if a node has refused the previous one. If the function
 * throws, the client calls it again, as after a lost connection.
 */
export type GetJwt = (options: {
  readonly renew: boolean
  readonly signal: AbortSignal
}) => Promise<string | null> | string | null

export interface UserSession {
  /** The number of changes of user so far. */
  readonly changes: number
  /** Returns the credential for one call. It throws UNAUTHORIZED rather than give that call the JWTs of two users. */
  credential(): Required<Credential>
  /** Reports a change of user, before any JWT has shown it. */
  reset(): void
  onChange(listener: () => void): () => void
}

export const userChanged = (): GlynError =>
  new GlynError('UNAUTHORIZED', 'the signed-in user has changed. Make the call again for the new user')

/** Returns the issuer and the subject. Only a node verifies them. */
function identify(jwt: string): string {
  try {
    const payload = (jwt.split('.')[1] as string).replaceAll('-', '+').replaceAll('_', '/')
    const { iss, sub } = JSON.parse(atob(payload)) as Record<string, unknown>
    return JSON.stringify([iss, sub])
  } catch {
    // The cause could quote the secret.
    throw new GlynError(
      'INVALID_ARGUMENT',
      'the function `jwt` returned a string that is not a JWT. Some providers issue one only if you request an audience',
    )
  }
}

export function createUserSession(getJwt: GetJwt): UserSession {
  const listeners = new Set<() => void>()
  /** Null while no user is signed in, and undefined while that is not known. */
  let current: string | null | undefined
  /** The calls of `getJwt` are numbered, so that a slow one cannot bring back the previous user. */
  let lastCall = 0
  let decidingCall = 0
  let resets = 0

  function change(user: typeof current): void {
    current = user
    session.changes += 1
    for (const listener of [...listeners]) listener()
  }

  const session = {
    changes: 0,
    credential(): Required<Credential> {
      let own: typeof current
      let renew = false
      let hasAsked = false
      const userAtStart = current
      const resetsAtStart = resets
      return {
        async get(signal) {
          lastCall += 1
          const call = lastCall
          // If an earlier attempt got no JWT, the call belongs to the user who was known when it began.
          if (hasAsked) own ??= userAtStart
          hasAsked = true
          const jwt = await askApplication('jwt', () => getJwt({ renew, signal }))
          // The JWT may be that of the next user.
          if (typeof own !== 'string' && resets !== resetsAtStart) throw userChanged()
          renew = false
          const user = jwt === null ? null : identify(jwt)
          if (call > decidingCall) {
            decidingCall = call
            if (current === undefined) current = user
            else if (current !== user) change(user)
          }
          if (jwt === null) throw new GlynError('UNAUTHORIZED', 'no user is signed in')
          own ??= user
          if (own !== user) throw userChanged()
          return jwt
        },
        discard() {
          renew = true
        },
      }
    },
    reset(): void {
      resets += 1
      decidingCall = lastCall
      change(undefined)
    },
    onChange(listener: () => void): () => void {
      listeners.add(listener)
      return () => void listeners.delete(listener)
    },
  }
  return session
}
