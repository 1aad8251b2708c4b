// Gets the JWTs of a client, and notices when they belong to another user.
import { GlynError } from '../../core/errors.ts'
import { askApplication, type Credential } from './credentials.ts'

/**
 * Returns the JWT of the signed-in user, or null if there is none. The client then asks and watches as a visitor, and
 * every other call fails with UNAUTHORIZED. The client calls it before every request, so it should cache the JWT. `renew` is true if a node has refused the
 * previous one. If the function throws, the client calls it again, as after a lost connection.
 */
export type GetJwt = (options: {
  readonly renew: boolean
  readonly signal: AbortSignal
}) => Promise<string | null> | string | null

/** Like {@link GetJwt}, but undefined also means that no user is signed in. */
export type GetOptionalJwt = (
  ...options: Parameters<GetJwt>
) => Promise<string | null | undefined> | string | null | undefined

/** The issuer and subject of a user. It is null while no user is signed in, and undefined while that is not known. */
type User = string | null | undefined

export interface UserCredential extends Required<Omit<Credential, 'isTicket'>> {
  user(): User
  /** True if its user is known, and is still the client's user. */
  isCurrent(): boolean
}

export interface JwtFailure {
  readonly cause: unknown
  /** When the last JWT expires, as Unix time. It is 0 if a node has refused that JWT. */
  readonly expiresAtMs: number
}

export interface UserSession {
  /** The number of changes of user so far. */
  readonly changes: number
  /** Returns the credential for one call. It throws UNAUTHORIZED rather than give that call the JWTs of two users. */
  credential(mayBeVisitor?: boolean): UserCredential
  isSignedOut(): boolean
  /** Reports a change of user, before any JWT has shown it. */
  reset(): void
  onChange(listener: () => void): () => void
  /** Reports each result of `jwt`: a failure to replace the user's JWT, or undefined if the function has returned. */
  onJwt(listener: (failure: JwtFailure | undefined) => void): void
}

export const userChanged = (): GlynError =>
  new GlynError('UNAUTHORIZED', 'the signed-in user has changed. Make the call again for the new user')

/** Only a node verifies these claims. */
function readClaims(jwt: string): { readonly user: string; readonly expiresAtMs: number } {
  try {
    const payload = (jwt.split('.')[1] as string).replaceAll('-', '+').replaceAll('_', '/')
    const { iss, sub, exp } = JSON.parse(atob(payload)) as Record<string, unknown>
    return { user: JSON.stringify([iss, sub]), expiresAtMs: Number(exp) * 1000 || 0 }
  } catch {
    // The cause could quote the secret.
    throw new GlynError(
      'INVALID_ARGUMENT',
      'the function `jwt` returned a string that is not a JWT. Some providers issue one only if you request an audience',
    )
  }
}

export function createUserSession(getJwt: GetOptionalJwt): UserSession {
  const listeners = new Set<() => void>()
  const jwtListeners = new Set<(failure: JwtFailure | undefined) => void>()
  /** Each change of user replaces this object. An unknown user is filled in by the first JWT. */
  let current: { user: User } = { user: undefined }
  let expiresAtMs = 0
  /** The calls of `getJwt` are numbered, so that a slow one cannot bring back the previous user. */
  let lastCall = 0
  let decidingCall = 0
  let resets = 0

  function change(user: User): void {
    current = { user }
    session.changes += 1
    for (const listener of [...listeners]) listener()
  }

  /** Calls `jwt`, and follows its result unless a later call has already returned. */
  async function ask(renew: boolean, signal: AbortSignal): Promise<readonly [string | null, User]> {
    lastCall += 1
    const call = lastCall
    const jwt = await askApplication('jwt', async () => (await getJwt({ renew, signal })) ?? null).catch(
      (cause: unknown) => {
        if (call > decidingCall && current.user) {
          if (renew) expiresAtMs = 0
          for (const listener of jwtListeners) listener({ cause, expiresAtMs })
        }
        throw cause
      },
    )
    const claims = jwt === null ? { user: null, expiresAtMs: 0 } : readClaims(jwt)
    if (call > decidingCall) {
      decidingCall = call
      expiresAtMs = claims.expiresAtMs
      for (const listener of jwtListeners) listener(undefined)
      if (current.user === undefined) current.user = claims.user
      else if (current.user !== claims.user) change(claims.user)
    }
    return [jwt, claims.user]
  }

  const session = {
    changes: 0,
    isSignedOut: () => current.user === null,
    credential(mayBeVisitor = false): UserCredential {
      let own: User
      let renew = false
      let attempts = 0
      const atStart = current
      const resetsAtStart = resets
      return {
        async get(signal) {
          attempts += 1
          const [jwt, user] = await ask(renew, signal)
          // If an earlier attempt got no JWT, the call belongs to the user who was known when it began.
          if (attempts > 1) own ??= atStart.user
          // The JWT may be that of the next user.
          if (typeof own !== 'string' && resets !== resetsAtStart) throw userChanged()
          renew = false
          own ??= user
          if (mayBeVisitor && own === null) return undefined
          if (jwt === null) throw new GlynError('UNAUTHORIZED', 'no user is signed in')
          if (own !== user) throw userChanged()
          return jwt
        },
        discard() {
          renew = true
        },
        user: () => own,
        isCurrent: () => own !== undefined && own === current.user,
      }
    },
    onJwt: (listener: (failure: JwtFailure | undefined) => void): void => void jwtListeners.add(listener),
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
