// Lets pages of other origins call the node (CORS). Only refusals, and responses to requests with a restricted ticket, a
// JWT or a public question, get CORS headers, so those pages can read nothing else, even from a node that needs no token.
import type { FastifyReply, FastifyRequest } from 'fastify'
import { operations } from '../../api/operations/operations.ts'
import { signInRoute } from '../../api/operations/user-operations.ts'
import { GlynError } from '../../core/errors.ts'
import { callOf, routeOf } from '../request-route.ts'
import { isSplitPath, patternOf } from '../split-path.ts'
import type { ServerUsers } from '../users/server-users.ts'
import { isLikeJwt } from '../users/user-requests.ts'
import {
  bearerOf,
  restrictedTicketOf,
  ticketRouteOf,
  ticketRoutes,
  unlistedOrigin,
} from './ticket-requests.ts'

interface ListedOrigins {
  readonly ticketOrigins: readonly string[]
  readonly users: ServerUsers | undefined
  /** True on the public listener. */
  readonly servesVisitors?: boolean
}

const preflightHeaders = {
  'access-control-allow-methods': 'GET, POST',
  'access-control-allow-headers':
    'authorization, baggage, content-type, glyn-after, glyn-failover, glyn-partial, if-match, if-none-match, last-event-id, prefer, sentry-trace, traceparent, tracestate, x-request-id',
}

// A preflight request has no route of its own, so its method and path are compared with a pattern.
const ticketPattern = patternOf(ticketRoutes)
const userPattern = patternOf([
  ...Object.keys(operations).filter(route => operations[route]?.isForUsers === true),
  `POST ${signInRoute}`,
])

export const unlistedUserOrigin = (origin: string | undefined): GlynError =>
  new GlynError(
    'FORBIDDEN',
    `pages of ${origin === undefined ? 'another site' : JSON.stringify(origin)} may not send JWTs or ask public questions here. To allow them, add their origin to \`origins\` in config/users.ts`,
  )

/**
 * Sets the CORS headers, and returns true if it has answered a preflight request. It must run before anything can refuse
 * the request, so that the page can read why. Throws FORBIDDEN for the preflight of an origin that is not listed.
 */
export function applyCors(
  request: FastifyRequest,
  reply: FastifyReply,
  { ticketOrigins, users, servesVisitors = false }: ListedOrigins,
): boolean {
  const { origin, 'access-control-request-method': method } = request.headers
  if (origin === undefined) return false
  const preflight =
    request.method === 'OPTIONS' && method !== undefined
      ? `${method} ${request.url.split('?')[0]}`
      : undefined
  // A page must be able to read why its path has no route.
  const isSplit = request.is404 && isSplitPath(preflight ?? callOf(request))
  const isForTicket =
    preflight === undefined
      ? (isSplit || ticketRouteOf(request) !== undefined) && restrictedTicketOf(request) !== undefined
      : isSplit || ticketPattern.test(preflight)
  const isForUser =
    users !== undefined &&
    (preflight === undefined
      ? isLikeJwt(bearerOf(request)) ||
        routeOf(request).url === signInRoute ||
        (servesVisitors && routeOf(request).operation?.isForVisitors === true)
      : isSplit || userPattern.test(preflight))
  const isListed =
    (isForTicket && ticketOrigins.includes(origin)) || (isForUser && users.allowsOrigin(origin))
  // A starting node does not know the origins yet. It refuses every JWT with 503, and any page may read that.
  if (!isListed && !(isForUser && users.isStarting())) {
    if (preflight !== undefined && isForUser) throw unlistedUserOrigin(origin)
    if (preflight !== undefined && isForTicket) throw unlistedOrigin(origin)
    return false
  }
  return allowOrigin(reply, origin, { isPreflight: preflight !== undefined, isListed })
}

/**
 * Lets a listed page read that its URL or its credentials are invalid. It would otherwise see only a network error.
 * Returns true if it has answered a preflight request.
 */
export function exposeRefusal(reply: FastifyReply, { ticketOrigins, users }: ListedOrigins): boolean {
  const { origin } = reply.request.headers
  if (origin === undefined || reply.hasHeader('access-control-allow-origin')) return false
  const isListed = ticketOrigins.includes(origin) || users?.allowsOrigin(origin) === true
  return isListed && allowOrigin(reply, origin, { isPreflight: reply.request.method === 'OPTIONS', isListed })
}

function allowOrigin(
  reply: FastifyReply,
  origin: string,
  { isPreflight, isListed }: { readonly isPreflight: boolean; readonly isListed: boolean },
): boolean {
  reply.header('access-control-allow-origin', origin)
  reply.header(
    'access-control-expose-headers',
    'etag, glyn-cluster, glyn-method, preference-applied, retry-after, x-request-id',
  )
  reply.header('vary', 'origin')
  if (isPreflight)
    void reply
      .code(204)
      .headers({ ...preflightHeaders, 'access-control-max-age': isListed ? 600 : 0 })
      .send()
  return isPreflight
}
