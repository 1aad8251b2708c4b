// What the HTTP server needs from a node to serve signed-in users. `src/features/users` implements it. It is not part of
// the public node API, so it is stored under a symbol.
import type { Rights, UserCall } from '../../core/access/rights.ts'
import type { User } from '../../core/access/user.ts'

/** A URL or a body up to this size costs no more than its request, and does not count towards `bytesPerSecond`. */
export const smallInputBytes = 512

/** The limits that apply to each user on each node. */
export interface UserLimits {
  /** The sustained rate of requests. Each command of a batch counts as a request. Defaults to 50. */
  readonly requestsPerSecond: number
  /** The number of requests that a user can make at once, after a pause. Defaults to four times the rate. */
  readonly burst: number
  /** The number of commands, questions and loads that run at the same time. Further ones wait for their turn. Defaults to 20. */
  readonly concurrentRequests?: number
  /** The number of live answers, event streams and batches that are open at the same time. Defaults to 100. */
  readonly watches: number
  /** The size of a request's body, or of one line of a batch. Defaults to 65,536. */
  readonly bodyBytes: number
  /**
   * The sustained rate of the bytes in batches, and in URLs and bodies above 512 bytes. After a pause, a user can send ten
   * times as many. There is no limit by default. 32,768 keeps large requests from slowing other tenants.
   */
  readonly bytesPerSecond?: number
  /** The size of a JWT, up to 65,536. Defaults to 8,192. */
  readonly jwtBytes?: number
  /** The longest `timeoutMs`. A longer one is shortened. Defaults to 10,000. */
  readonly timeoutMs: number
}

/**
 * The limits that the visitors of one client address share on each node. They mean the same as for a user, and have the same
 * defaults, except for `concurrentRequests` (4), `watches` (200) and `bytesPerSecond` (65,536).
 */
export type VisitorLimits = Omit<UserLimits, 'jwtBytes'>

interface Permitted {
  /** The permissions that depend on no aggregate's state. */
  readonly rights: Rights
  /** The permissions that the user would have if every condition held. They can only rule a call out. */
  readonly possibleRights: Rights
  readonly limits: Required<UserLimits>
}

/** Users and visitors both have a session, so they pass the same checks. Commands and routes accept only a `UserSession`. */
export type EndUserSession = UserSession | VisitorSession

/** The callers of one client address that send no credentials to the public listener. */
export interface VisitorSession extends SessionChecks {
  readonly type: 'visitor'
  /** Throws if the rules do not load. */
  current(): Permitted
}

/** One verified JWT. */
export interface UserSession extends SessionChecks {
  readonly type: 'user'
  readonly subject: string
  /** The prefix under which the user's command ids are stored. */
  readonly commandIdScope: string
  /** Throws once the JWT has expired or lost its key, or if the rules refuse the user. */
  current(): Permitted & { readonly user: User }
  /** Returns how long a check of this call holds that has just succeeded. It is infinite if no aggregate's state grants the call. */
  holdsMs(call: UserCall): number
}

/** The methods of a session apply the current rules, so a stream notices a change. */
interface SessionChecks {
  /**
   * Returns the permissions with which to check this call, including those that depend on an aggregate's state. Throws like
   * `current`, or UNAVAILABLE if that state cannot be loaded. With `isOptional`, a recent state is enough to leave one out.
   */
  rightsFor(call: UserCall, options?: { readonly isOptional: boolean }): Rights | Promise<Rights>
  /** Runs `work` within `concurrentRequests`, and passes it the time that is left. Throws OVERLOADED. */
  inTurn<Result>(wait: TurnWait, work: (timeoutMs: number) => Promise<Result>): Promise<Result>
  /** Counts a request. Throws OVERLOADED with `details.retryAfterMs`. */
  countRequest(): void
  /** Counts work without refusing it, and returns the milliseconds until the user's rate has paid for it. */
  charge(quota: Quota, amount: number): number
  /** Counts an open stream until the returned function is called. Throws OVERLOADED. */
  countStream(): () => void
}

export type Quota = 'requests' | 'bytes' | 'watchStarts'

export interface TurnWait {
  readonly timeoutMs: number
  readonly signal?: AbortSignal | undefined
  /** For a question: its query, and the position token that it waits for. They select the queue that visitors share. */
  readonly query?: string | undefined
  readonly after?: string | undefined
}

export interface DevelopmentSignIn {
  readonly subject: string
  readonly claims: Readonly<Record<string, unknown>>
  readonly validForMs: number
}

export interface SignedJwt {
  readonly jwt: string
  /** @format date-time */
  readonly expiresAt: string
}

export type SignIn = (request: DevelopmentSignIn) => Promise<SignedJwt>

export interface SignedInUsers {
  /** Returns a known session at once. Throws UNAUTHORIZED, or UNAVAILABLE if the JWT cannot be verified now. */
  sessionOf(jwt: string): UserSession | Promise<UserSession>
  /** Returns undefined if the rules grant visitors nothing. Throws UNAVAILABLE if they do not load. */
  visitorAt(addressGroup: string): VisitorSession | undefined
  /** Returns the origins whose pages may send JWTs. */
  origins(): readonly string[]
  /** Makes the node accept development JWTs, and returns the function that signs them. Only `dev` calls it. */
  allowDevelopment(): SignIn
}

export const usersField = Symbol('users')

/** Returns undefined if users are switched off. */
export const usersOf = (node: object): SignedInUsers | undefined =>
  (node as { readonly [usersField]?: SignedInUsers })[usersField]

/** The option of `watchJson` that marks the watch of a visitor. Those watches have limits of their own. */
export const ofVisitor = Symbol('of a visitor')

/** A check that the user may send a command. */
export interface Permit {
  /** The command must be decided within this time, which may be infinite. */
  readonly holdsMs: number
  /** Checks again, and returns the new `holdsMs`. Rejects if the user may no longer send the command. */
  renew(): Promise<number>
}

/** The option that passes the {@link Permit} together with `sentBy`. */
export const permittedBy = Symbol('permit')
