// Authenticates and authorises HTTP calls. A caller needs a token or a JWT or, on a node without either, must be local and use no proxy.
// Pages of other sites are refused: a browser sends simple requests to any address without a preflight. They are detected by
// headers that a page cannot forge: `Host`, `Origin` and `Sec-Fetch-Site`.

import { timingSafeEqual } from 'node:crypto'
import { TLSSocket } from 'node:tls'
import type { FastifyRequest } from 'fastify'
import { hashOfToken, secretPrefix } from '../../api/access/tokens-api.ts'
import { signInRoute } from '../../api/operations/user-operations.ts'
import { isLoopbackHost } from '../../core/access/loopback.ts'
import { type About, everything, type Verb, verbs } from '../../core/access/rights.ts'
import { GlynError } from '../../core/errors.ts'
import { unlistedUserOrigin } from '../browsers/cors.ts'
import { outsideGrant, type RestrictedTickets } from '../browsers/restricted-tickets.ts'
import { bearerOf, restrictedTicketOf, ticketRouteOf, unlistedOrigin } from '../browsers/ticket-requests.ts'
import { operationOf, routeOf } from '../request-route.ts'
import type { ServerUsers } from '../users/server-users.ts'
import { authorize } from '../users/user-caller.ts'
import { admitUser, isLikeJwt } from '../users/user-requests.ts'
import {
  type Caller,
  type Callers,
  callerOf,
  checkWithRefresh,
  findWithRefresh,
  forbidden,
  setCaller,
  unnamed,
} from './callers.ts'
import { type Pending, whenReady } from './pending.ts'
import { refuseProxied } from './refuse-proxied.ts'

export interface Access {
  readonly isTcp: boolean
  /** The hashes of the node's own tokens. TCP callers send one of them, or a named one, as `authorization: Bearer <token>`. */
  readonly tokenHashes?: readonly Buffer[]
  readonly callers: Callers
  readonly restrictedTickets: RestrictedTickets
  /** The origins whose pages may use restricted tickets. */
  readonly ticketOrigins: readonly string[]
  /** Undefined if users are switched off. */
  readonly users: ServerUsers | undefined
  /** The public origins of this node behind a proxy, such as `https://glyn.example.org`. */
  readonly origins?: readonly string[]
}

type Fields = Readonly<Record<string, unknown>>

const anonymous = unnamed('an anonymous caller')
const throughSocket = unnamed('the control socket')
const withTokenOfNode = unnamed('the token of the node')
const onThisMachine = unnamed('a local caller')

const probes: readonly (string | undefined)[] = ['/healthz', '/readyz']
/** These methods change nothing, and a page of another site cannot read their responses. */
const safeMethods: ReadonlySet<string> = new Set(['GET', 'HEAD', 'OPTIONS'])

/** Returns whether the request is a liveness or readiness probe. */
export const isProbe = (request: FastifyRequest): boolean => probes.includes(routeOf(request).url)

/**
 * Authenticates the caller before the body is read. Throws UNAUTHORIZED for a missing token or a foreign host, and
 * FORBIDDEN for a cross-site request.
 */
export function checkAccess(request: FastifyRequest, access: Access): Pending<void> {
  const right = operationOf(request)?.right ?? 'any'
  const isWithoutToken = access.isTcp && access.tokenHashes === undefined
  if (isWithoutToken) checkHost(request, access.origins ?? [])
  // A restricted ticket limits its request even where the caller would otherwise have full access.
  const ticket = right === 'open' ? undefined : restrictedTicketOf(request)
  if (ticket !== undefined) return checkTicketAccess(request, ticket, access)
  const jwt = right === 'open' ? undefined : jwtOf(request, access)
  if (jwt !== undefined && access.users !== undefined)
    return whenReady(admitUser(request, jwt, access.users.ofNode), () => checkUserOrigin(request, access))
  const found = !access.isTcp ? throughSocket : right === 'open' ? anonymous : ofCredentials(request, access)
  return whenReady(found, caller => {
    setCaller(request, caller)
    if (routeOf(request).url === signInRoute) checkUserOrigin(request, access)
    else if (!safeMethods.has(request.method)) checkOrigin(request, access.origins ?? [])
  })
}

/** The token of the node may look like a JWT. */
function jwtOf(request: FastifyRequest, { isTcp, users, tokenHashes }: Access): string | undefined {
  if (!isTcp || users === undefined) return undefined
  const bearer = bearerOf(request)
  return isLikeJwt(bearer) && !isTokenOfNode(hashOfToken(bearer), tokenHashes) ? bearer : undefined
}

const isTokenOfNode = (hash: string, tokenHashes: readonly Buffer[] = []): boolean =>
  tokenHashes.some(own => timingSafeEqual(Buffer.from(hash, 'latin1'), own))

/** A proxy may turn a cookie into the JWT, so a JWT alone does not prove that the user's own page sent the request. */
export function checkUserOrigin(
  request: FastifyRequest,
  { origins = [], users }: Pick<Access, 'origins' | 'users'>,
): void {
  const { origin } = request.headers
  if (isFromAllowedPage(request, origins) || (origin !== undefined && users?.allowsOrigin(origin) === true))
    return
  throw unlistedUserOrigin(origin)
}

/** `checkTicketScope` checks the rest when the body is read. */
async function checkTicketAccess(request: FastifyRequest, ticket: string, access: Access): Promise<void> {
  const holder = await access.restrictedTickets.holderOf(ticket)
  setCaller(request, holder)
  if (ticketRouteOf(request) === undefined) throw outsideGrant(holder.grant)
  if (!isFromAllowedPage(request, [...(access.origins ?? []), ...access.ticketOrigins]))
    throw unlistedOrigin(request.headers.origin)
}

/** Authorises the call after the body is read, because the body may name its target. Throws FORBIDDEN. */
export function checkRight(request: FastifyRequest, callers: Pick<Callers, 'learn'>): Pending<void> {
  const right = operationOf(request)?.right ?? 'any'
  if (right === 'open' || right === 'any') return
  // A user's permissions do not depend on the access tokens, so a refusal must not make the node ask the cluster.
  if (callerOf(request).session !== undefined) return checkUserRight(request, right)
  return checkWithRefresh(callers, () => checkRightNow(request, right))
}

function checkUserRight(request: FastifyRequest, right: Verb | typeof everything): Pending<void> {
  const caller = callerOf(request)
  if (right === everything) throw forbidden(caller.name, everything)
  const about = aboutOf(request, right)
  // The route checks the items, and the parameters of a question.
  const isPart = right === 'query' || operationOf(request)?.isCheckedByItem === true
  return isPart ? caller.check(right, { about, isPart }) : authorize(caller, right, about)
}

function checkRightNow(request: FastifyRequest, right: Verb | typeof everything): void {
  const { isCheckedByItem: isPart = false, isForFilter } = operationOf(request) ?? {}
  const caller = callerOf(request)
  if (isForFilter === true) {
    if (caller.may('operate', {})) return
    for (const about of typesOf(request.body)) caller.check('events', { about })
  }
  if (right !== everything) caller.check(right, { about: aboutOf(request, right), isPart })
  else if (!caller.mayDoEverything()) throw forbidden(caller.name, everything)
}

/** Returns the filter's aggregate types, or all types if it names none. The node refuses invalid filters. */
function typesOf(body: unknown): readonly About[] {
  const { filter } = (body ?? {}) as { readonly filter?: { readonly aggregateTypes?: unknown } }
  const types = filter?.aggregateTypes
  return Array.isArray(types) && types.length > 0 ? types.map(type => ({ type: String(type) })) : [{}]
}

/** Authorises one item of a route that is checked by item. Throws like {@link checkAccess}. */
function checkItem(request: FastifyRequest, about: About): Pending<void> {
  const right = operationOf(request)?.right
  if (right !== undefined && Object.hasOwn(verbs, right))
    return authorize(callerOf(request), right as Verb, about)
}

/**
 * Returns {@link checkItem} for one request. If an item is refused, the tokens are refreshed, at most once. Each item of a
 * user counts as a request.
 */
export function createItemCheck(
  request: FastifyRequest,
  callers: Pick<Callers, 'learn'>,
): (about: About) => Pending<void> {
  const { session } = callerOf(request)
  if (session !== undefined) {
    let items = 0
    return about => {
      items += 1
      // The request itself was counted when it arrived.
      if (items > 1) session.countRequest()
      return checkItem(request, about)
    }
  }
  let learned: Promise<void> | undefined
  const learn = (): Promise<void> => (learned ??= callers.learn())
  return about => checkWithRefresh({ learn }, () => checkItem(request, about))
}

/** Returns the target of a call. The path takes precedence over the body. */
function aboutOf(request: FastifyRequest, verb: Verb): About {
  const { body } = request
  const params = operationOf(request)?.aboutOf?.(request.params as Record<string, string>) ?? request.params
  const about: Record<string, string> = {}
  for (const subject of verbs[verb]) {
    const value = (params as Fields)[subject] ?? (body as Fields | null | undefined)?.[subject]
    if (typeof value === 'string') about[subject] = value
  }
  return about
}

/** Identifies the caller by its access token or, if it sends none, by its client certificate. */
function ofCredentials(request: FastifyRequest, { tokenHashes, callers, users }: Access): Pending<Caller> {
  const sent = bearerOf(request)
  if (sent === undefined) {
    const { socket } = request.raw
    const holder = socket instanceof TLSSocket ? ofCertificate(socket, callers) : null
    return holder ?? (tokenHashes === undefined ? admitLocal(request) : refuseMissingToken(request, users))
  }
  const supplied = withoutQuotes(sent)
  const hash = hashOfToken(supplied)
  if (isTokenOfNode(hash, tokenHashes)) return withTokenOfNode
  // A node without a token accepts any local caller, even one that sends an unrelated token.
  if (!supplied.startsWith(secretPrefix))
    return tokenHashes === undefined ? admitLocal(request) : refuseUnknownToken()
  const found = findWithRefresh(callers, () => callers.ofHash(hash))
  return whenReady(found, caller => caller ?? refuseUnknownToken())
}

function admitLocal(request: FastifyRequest): Caller {
  refuseProxied(request.raw)
  return onThisMachine
}

/** Call it before refusing credentials. The browser or the proxy adds such a password, so the caller may not know of it. */
export function refuseBasicPassword({ headers }: FastifyRequest): void {
  if (!/^Basic /i.test(headers.authorization ?? '')) return
  throw new GlynError(
    'UNAUTHORIZED',
    'the request has a Basic password, but a node accepts only authorization: Bearer <token>. If a proxy asks for that password, let it remove the header, or turn the password off for /v1, where tokens and JWTs need the same header',
  )
}

function refuseMissingToken(request: FastifyRequest, users: Access['users']): never {
  refuseBasicPassword(request)
  const ofUsers = users === undefined ? '' : '. A user must sign in. Only --web serves visitors'
  throw new GlynError(
    'UNAUTHORIZED',
    `this node requires an access token, and the request has none. Send it as authorization: Bearer <token>. A generated one is in the file http-token of the node's data directory. For the CLI, set GLYN_HTTP_TOKEN or --http-token-file${ofUsers}`,
  )
}

function refuseUnknownToken(): never {
  throw new GlynError(
    'UNAUTHORIZED',
    'the access token is unknown or was revoked. Check the token, or create one with glyn-node token create',
  )
}

/**
 * Identifies the caller by client certificate, or returns null without one. Throws UNAUTHORIZED for an invalid or
 * unknown certificate.
 */
function ofCertificate(socket: TLSSocket, callers: Callers): Pending<Caller> | null {
  // A closed socket has no certificate, and its caller must not pass as one that never sent any.
  if (socket.destroyed) throw new GlynError('UNAVAILABLE', 'the caller disconnected before it was identified')
  const { subject } = socket.getPeerCertificate()
  if (subject === undefined) return null
  if (!socket.authorized)
    throw new GlynError(
      'UNAUTHORIZED',
      `the client certificate is not valid: ${String(socket.authorizationError)}. Use a certificate from the CA in --http-client-ca`,
    )
  const name = [subject.CN ?? ''].flat()[0] ?? ''
  return whenReady(
    findWithRefresh(callers, () => callers.ofName(name)),
    found => {
      if (found === null)
        throw new GlynError(
          'UNAUTHORIZED',
          `the client certificate names ${JSON.stringify(name)}, but no access token has this name. Create one with glyn-node token create: the certificate gets its permissions`,
        )
      found.caller.checkToken()
      return found.caller
    },
  )
}

/** Prevents DNS rebinding: a page can point its own name at loopback, but its requests carry that name. */
function checkHost(request: FastifyRequest, origins: readonly string[]): void {
  const { host = '' } = request.headers
  if (isLoopbackHost(host) || origins.some(origin => isHostOf(origin, host))) return
  const name = host.replace(/:\d+$/, '')
  throw new GlynError(
    'UNAUTHORIZED',
    `the host header is ${JSON.stringify(name)}, but a node without an access token accepts only localhost, 127.0.0.1 and [::1]. Start it with GLYN_HTTP_TOKEN (http.token in a program), and send that token`,
  )
}

/**
 * Prevents cross-site requests. Browsers send `Origin` with every unsafe request, and newer ones add `Sec-Fetch-Site`.
 * Other clients send neither.
 */
function checkOrigin(request: FastifyRequest, origins: readonly string[]): void {
  if (isFromAllowedPage(request, origins)) return
  const { origin } = request.headers
  const from = origin === undefined ? 'another site' : JSON.stringify(origin)
  throw new GlynError(
    'FORBIDDEN',
    `a page of ${from} may not send ${request.method} requests to this node. If that is the node's own address behind a proxy, start the node with --http-origin ${origin ?? 'https://…'}`,
  )
}

/** True for a page of this node or of one of the origins, and for a client that is no browser. */
function isFromAllowedPage({ headers }: FastifyRequest, origins: readonly string[]): boolean {
  const { origin, host = '', 'sec-fetch-site': site } = headers
  if (origin !== undefined && origins.includes(origin)) return true
  return site === undefined
    ? origin === undefined || isHostOf(origin, host)
    : origin !== 'null' && (site === 'same-origin' || site === 'none')
}

/** Whether a `Host` header names the host and port of this origin; the port of the scheme may be left out. */
function isHostOf(origin: string, host: string): boolean {
  const url = URL.parse(origin)
  return url !== null && URL.parse(`${url.protocol}//${host}`)?.host === url.host
}

/** `docker --env-file` keeps quotes as part of the token, on the client, the server or both. */
const withoutQuotes = (token: string): string => /^(["'])(.+)\1$/.exec(token)?.[2] ?? token

/** Returns the entry of `Access.tokenHashes` for a token. */
export const toTokenHash = (token: string): Buffer => Buffer.from(hashOfToken(withoutQuotes(token)), 'latin1')
