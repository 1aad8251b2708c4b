// Authenticates and authorises HTTP calls. A caller needs a token or, on a node without one, must be local. Pages of
// other sites are refused: a browser sends simple requests to any address without a preflight. They are detected by
// headers that a page cannot forge: `Host`, `Origin` and `Sec-Fetch-Site`.
import { createHash, timingSafeEqual } from 'node:crypto'
import { TLSSocket } from 'node:tls'
import type { FastifyRequest } from 'fastify'
import type { Operation } from '../api/operation.ts'
import { operations } from '../api/operations.ts'
import { secretPrefix } from '../api/tokens-api.ts'
import { GlynError } from '../core/errors.ts'
import { type About, everything, type Verb, verbs } from '../core/rights.ts'
import { outsideGrant, type RestrictedTickets } from './browsers/restricted-tickets.ts'
import { restrictedTicketOf, ticketRouteOf, unlistedOrigin } from './browsers/ticket-requests.ts'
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
import type { Tickets } from './tickets.ts'

export interface Access {
  readonly isTcp: boolean
  /** The node's token. TCP callers send it, or a named token, as `authorization: Bearer <token>`. */
  readonly token?: string
  readonly callers: Callers
  /** Tickets replace tokens for event streams in browsers. */
  readonly tickets: Tickets
  readonly restrictedTickets: RestrictedTickets
  /** The origins whose pages may use restricted tickets. */
  readonly ticketOrigins: readonly string[]
  /** The public origins of this node behind a proxy, such as `https://glyn.example.org`. */
  readonly origins?: readonly string[]
}

const anonymous = unnamed('somebody')
const throughSocket = unnamed('the control socket')
const withTokenOfNode = unnamed('the token of the node')
const onThisMachine = unnamed('somebody on this machine')

const probes: readonly (string | undefined)[] = ['/healthz', '/readyz']
/** These methods change nothing, and a page of another site cannot read their responses. */
const safeMethods: ReadonlySet<string> = new Set(['GET', 'HEAD', 'OPTIONS'])

/** Returns whether the request is a liveness or readiness probe. */
export const isProbe = (request: FastifyRequest): boolean => probes.includes(request.routeOptions.url)

/** Returns the operation of the request's route, or undefined if no route matched. */
export function operationOf({ method, routeOptions: { url } }: FastifyRequest): Operation | undefined {
  if (url === undefined) return undefined
  const route = `${method === 'HEAD' ? 'GET' : method} ${url}`
  const operation = operations[route]
  if (operation !== undefined) return operation
  throw new GlynError('INTERNAL', `src/api does not say who may ask ${route}`)
}

/**
 * Authenticates the caller before the body is read. Throws UNAUTHORIZED for a missing token or a foreign host, and
 * FORBIDDEN for a cross-site request.
 */
export async function checkAccess(request: FastifyRequest, access: Access): Promise<void> {
  const right = operationOf(request)?.right ?? 'any'
  const isWithoutToken = access.isTcp && access.token === undefined
  if (isWithoutToken) checkHost(request, access.origins ?? [])
  // A restricted ticket limits its request even where the caller would otherwise have full access.
  const ticket = right === 'open' ? undefined : restrictedTicketOf(request)
  if (ticket !== undefined) return await checkTicketAccess(request, ticket, access)
  const caller = !access.isTcp
    ? throughSocket
    : right === 'open'
      ? anonymous
      : await identify(request, access)
  setCaller(request, caller)
  if (!safeMethods.has(request.method)) checkOrigin(request, access.origins ?? [])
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
export async function checkRight(request: FastifyRequest, callers: Callers): Promise<void> {
  const { right = 'any' } = operationOf(request) ?? {}
  if (right !== 'open' && right !== 'any')
    await checkWithRefresh(callers, () => checkRightNow(request, right))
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
export function checkItem(request: FastifyRequest, about: About): void {
  const right = operationOf(request)?.right
  if (right !== undefined && Object.hasOwn(verbs, right)) callerOf(request).check(right as Verb, { about })
}

function aboutOf({ params, body }: FastifyRequest, verb: Verb): About {
  const supplied = { ...(body as object | null | undefined), ...(params as object) } as Record<
    string,
    unknown
  >
  return Object.fromEntries(
    verbs[verb].flatMap(subject =>
      typeof supplied[subject] === 'string' ? [[subject, supplied[subject]]] : [],
    ),
  )
}

async function identify(request: FastifyRequest, { token, callers, tickets }: Access): Promise<Caller> {
  const { ticket } = request.query as { readonly ticket?: string | readonly string[] }
  if (ticket !== undefined && request.routeOptions.url === '/v1/events') {
    const found = await tickets.callerOf(ticket.toString())
    if (found !== null) return found
  }
  const sent = /^Bearer (.+)$/i.exec(request.headers.authorization ?? '')?.[1]
  const supplied = sent === undefined ? undefined : withoutQuotes(sent)
  if (
    supplied !== undefined &&
    token !== undefined &&
    timingSafeEqual(digest(supplied), digest(withoutQuotes(token)))
  )
    return withTokenOfNode
  const holder = supplied === undefined ? await ofCertificate(request, callers) : null
  if (holder !== null) return holder
  // A node without a token accepts any local caller, even one that sends an unrelated token.
  if (token === undefined && supplied?.startsWith(secretPrefix) !== true) return onThisMachine
  const found = supplied?.startsWith(secretPrefix)
    ? await findWithRefresh(callers, () => callers.ofSecret(supplied))
    : null
  if (found !== null) return found
  throw new GlynError(
    'UNAUTHORIZED',
    supplied === undefined
      ? 'this node wants a token and got none; send it as authorization: Bearer …, with glyn-node by GLYN_HTTP_TOKEN or --http-token-file'
      : 'this node wants a token and got another one, or one that was revoked; glyn-node token create makes one',
  )
}

/**
 * Identifies the caller by client certificate, or returns null without one. Throws UNAUTHORIZED for an invalid or
 * unknown certificate.
 */
async function ofCertificate({ raw: { socket } }: FastifyRequest, callers: Callers): Promise<Caller | null> {
  if (!(socket instanceof TLSSocket)) return null
  const { subject } = socket.getPeerCertificate()
  if (subject === undefined) return null
  if (!socket.authorized)
    throw new GlynError(
      'UNAUTHORIZED',
      `the client certificate is not valid here: ${String(socket.authorizationError)}; allowed: one of the authority in --http-client-ca`,
    )
  const name = [subject.CN ?? ''].flat()[0] ?? ''
  const found = await findWithRefresh(callers, () => callers.ofName(name))
  if (found !== null) {
    found.caller.checkToken()
    return found.caller
  }
  throw new GlynError(
    'UNAUTHORIZED',
    `the client certificate is that of ${JSON.stringify(name)}, and no token has this name; glyn-node token create makes one, whose rights count`,
  )
}

/** Prevents DNS rebinding: a page can point its own name at loopback, but its requests carry that name. */
function checkHost(request: FastifyRequest, origins: readonly string[]): void {
  const { host = '' } = request.headers
  const name = host.replace(/:\d+$/, '')
  if (isLoopback(name.replace(/^\[|\]$/g, '')) || origins.some(origin => isHostOf(origin, host))) return
  throw new GlynError(
    'UNAUTHORIZED',
    `the host header is ${JSON.stringify(name)}; without a token allowed: localhost, 127.0.0.1, [::1], and the addresses given by --http-origin`,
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
    `a page of ${from} may not ${request.method} here; allowed: the pages of this node. If that is its address behind a proxy, start the node with --http-origin ${origin ?? 'https://…'}`,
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

const digest = (text: string): Buffer => createHash('sha256').update(text).digest()

export const isLoopback = (host: string): boolean =>
  host === 'localhost' || host === '::1' || /^127(\.\d{1,3}){3}$/.test(host)
