// Callers and their permissions. A caller holds a named token, is a signed-in user or a visitor, or is unnamed and has full access.
import type { FastifyRequest } from 'fastify'
import type { EndUserSession } from '../../api/access/users-api.ts'
import type { NodeApi } from '../../api/node-api.ts'
import {
  type About,
  type AccessToken,
  covers,
  coversEverything,
  everything,
  formatNeed,
  isExpired,
  knownRights,
  type Rights,
  type Verb,
} from '../../core/access/rights.ts'
import { routeNamePrefix, userNamePrefix } from '../../core/access/user.ts'
import type { Metadata } from '../../core/aggregate/command.ts'
import { callerName } from '../../core/aggregate/system-types.ts'
import { GlynError, hasCode } from '../../core/errors.ts'
import { concealIdentity } from '../../core/history/history-identity.ts'
import { asOperand, quoted } from '../../machine/shell-syntax.ts'
import type { Pending } from './pending.ts'

export interface Caller {
  /** The caller's description in messages. */
  readonly label: string
  /** The name that is recorded in the events of its commands. Null for an unnamed caller with full access. */
  readonly name: string | null
  /** True for the holder of a restricted ticket. `name` is then that of the token that issued the ticket. */
  readonly isRestricted?: true
  /** Present for a signed-in user, and for a visitor. */
  readonly session?: EndUserSession
  /** Returns the permissions in their textual form. */
  rights(): readonly string[]
  /** Full access includes managing tokens and setting reserved metadata. */
  mayDoEverything(): boolean
  /** Like {@link check}, but returns a boolean, for filtering items. */
  may(verb: Verb, about: About): boolean
  /** Returns whether the caller has this permission for any target. */
  maySome(verb: Verb): boolean
  /** Throws FORBIDDEN that names the missing permission. With `isPart`, what `about` omits is checked later. */
  check(verb: Verb, options: { readonly about: About; readonly isPart?: boolean }): void
  /** Throws UNAUTHORIZED once its token was revoked, or its token, restricted ticket or JWT has expired. */
  checkToken(): void
}

/** Creates an unnamed caller with full access. */
export const unnamed = (label: string): Caller => ({
  label,
  name: null,
  rights: () => [everything],
  mayDoEverything: () => true,
  may: () => true,
  maySome: () => true,
  check() {},
  checkToken() {},
})

/** Looks up callers by the tokens that the node knows. */
export interface Callers {
  /** Returns the holder of the token with this hash, or null. Throws UNAUTHORIZED if the token has expired. */
  ofHash(hash: string): Caller | null
  /**
   * Returns the holder of the named token, even if it has expired. `checkToken` reports expiry once the caller is
   * authenticated. The hash is a secret that all nodes share.
   */
  ofName(name: string): { readonly caller: Caller; readonly hash: string } | null
  /**
   * Resolves when this node has all token changes made before the call. Throws UNAVAILABLE if it cannot ask the
   * cluster.
   */
  learn(): Promise<void>
}

/** Calls `find`. On a miss, refreshes the tokens and tries again, because another node may just have changed them. */
export function findWithRefresh<Found>(
  { learn }: Pick<Callers, 'learn'>,
  find: () => Found | null,
): Pending<Found | null> {
  return find() ?? learn().then(find)
}

/** The same for a check that throws FORBIDDEN. */
export function checkWithRefresh({ learn }: Pick<Callers, 'learn'>, check: () => void): Pending<void> {
  try {
    return check()
  } catch (error) {
    if (!hasCode(error, 'FORBIDDEN')) throw error
    return learn().then(check)
  }
}

/** Caches parsed permissions per token. A changed token is a new object. */
const rightsByToken = new WeakMap<AccessToken, Rights>()

export function createCallers(node: () => Pick<NodeApi, 'accessTokens' | 'learnAccessTokens'>): Callers {
  const tokens = (): ReadonlyMap<string, AccessToken> => node().accessTokens()
  /** A caller looks up its token on each check, so one that is in use notices a change too. */
  const holderOf = ({ name, hash }: AccessToken): Caller =>
    createCaller(name, () => {
      const token = tokens().get(name)
      return token?.hash === hash ? token : undefined
    })
  /** The callers by hash. Each change of a token creates a new map of tokens. */
  let index = { of: new Map() as ReadonlyMap<string, AccessToken>, byHash: new Map<string, Caller>() }
  return {
    ofName(name) {
      const token = tokens().get(name)
      return token === undefined ? null : { caller: holderOf(token), hash: token.hash }
    },
    learn: async () => await node().learnAccessTokens(),
    ofHash(hash) {
      const known = tokens()
      if (index.of !== known)
        index = {
          of: known,
          byHash: new Map([...known.values()].map(token => [token.hash, holderOf(token)])),
        }
      const caller = index.byHash.get(hash) ?? null
      caller?.checkToken()
      return caller
    },
  }
}

let lastTime = { ms: 0, text: new Date(0).toISOString() }

/** Returns the time in ISO 8601. Formatting a date costs more than the rest of a permission check. */
function currentTime(): string {
  const ms = Date.now()
  if (ms !== lastTime.ms) lastTime = { ms, text: new Date(ms).toISOString() }
  return lastTime.text
}

function createCaller(name: string, find: () => AccessToken | undefined): Caller {
  const checkToken = (): AccessToken => {
    const token = find()
    if (token === undefined)
      throw new GlynError('UNAUTHORIZED', `the token ${JSON.stringify(name)} was revoked`)
    if (isExpired(token, currentTime()))
      throw new GlynError(
        'UNAUTHORIZED',
        `the token ${JSON.stringify(name)} expired at ${token.expires}. Create a new one with glyn-node token create ${asOperand(name)}`,
      )
    return token
  }
  const rights = (): Rights => {
    const token = checkToken()
    return rightsByToken.getOrInsertComputed(token, () => knownRights(token.may))
  }
  return {
    label: name,
    name,
    rights: () => checkToken().may,
    mayDoEverything: () => coversEverything(rights()),
    may: (verb, about) => covers(rights(), verb, { about }),
    maySome: verb => covers(rights(), verb, { about: {}, isPart: true }),
    check(verb, options) {
      if (covers(rights(), verb, options)) return
      throw forbidden(name, formatNeed(verb, options.about))
    },
    checkToken: () => void checkToken(),
  }
}

/** `missing` is null if no permission can express exactly this target. */
export function forbidden(name: string | null, missing: string | null): GlynError {
  const advice =
    missing === null
      ? 'No permission can name exactly this target, because a name in it is empty or contains a space, * or /. Grant a permission with * for those characters, which also covers other names'
      : `A caller with full access can grant it: glyn-node token allow ${asOperand(name ?? '')} ${quoted(missing)}`
  return new GlynError(
    'FORBIDDEN',
    `the token ${JSON.stringify(name)} has no permission for this call. ${advice}`,
    {
      details: { token: name, missing },
    },
  )
}

/** Adds the name of the caller's access token to the metadata of a command or append. */
export function signed(metadata: Metadata = {}, { name }: Caller): Metadata {
  if (name === null) return metadata
  // A token may have a name that looks like that of a user or a route.
  const isReserved = name.startsWith(userNamePrefix) || name.startsWith(routeNamePrefix)
  return { ...metadata, [callerName]: isReserved ? `token:${name}` : name }
}

/** Returns the identity of a history as this caller may see it. */
export const historyFor = (caller: Caller, history: string | undefined): string | undefined =>
  history !== undefined && (caller.isRestricted === true || caller.session !== undefined)
    ? concealIdentity(history)
    : history

/** The caller is a field of the request, because an entry in a WeakMap is expensive for the garbage collector. */
const callerField = Symbol('caller')
type CalledRequest = FastifyRequest & { [callerField]?: Caller }

export function setCaller(request: CalledRequest, caller: Caller): void {
  request[callerField] = caller
}

/** Returns undefined if the request was refused before it was authenticated. */
export const findCaller = (request: CalledRequest): Caller | undefined => request[callerField]

/** Throws for a request that was not authenticated. No route may be reached that way. */
export function callerOf(request: FastifyRequest): Caller {
  const caller = findCaller(request)
  if (caller !== undefined) return caller
  throw new GlynError('INTERNAL', 'the request reached its route without authentication')
}
