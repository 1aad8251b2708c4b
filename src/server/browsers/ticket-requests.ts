// Recognises requests with a restricted ticket, and lets pages of the listed origins make them (CORS). Only the response
// to such a request gets CORS headers, so those pages can read nothing else, even from a node that needs no token.
import type { FastifyReply, FastifyRequest } from 'fastify'
import { GlynError } from '../../core/errors.ts'
import { showValue } from '../../core/format.ts'
import { routeOf } from '../request-route.ts'
import { ticketPrefix } from './restricted-tickets.ts'

/** An EventSource cannot send headers, so streams also take the ticket from the URL. */
const streamRoutes = ['GET /v1/watch/:name/:question', 'GET /v1/events'] as const

/** All routes that accept restricted tickets. None of them changes anything. */
const ticketRoutes = [
  ...streamRoutes,
  'GET /v1/queries/:name/:question',
  'POST /v1/queries/:name/:question',
  'GET /v1/aggregates/:type/:id/events',
] as const

export type TicketRoute = (typeof ticketRoutes)[number]

/** A preflight request has no route of its own, so its method and path are compared with these patterns. */
const routePatterns = ticketRoutes.map(route => new RegExp(`^${route.replaceAll(/:\w+/g, '[^/]+')}$`))

const preflightHeaders = {
  'access-control-allow-methods': 'GET, POST',
  'access-control-allow-headers':
    'authorization, content-type, glyn-after, glyn-failover, glyn-partial, last-event-id, prefer, traceparent, tracestate, x-request-id',
  'access-control-max-age': '600',
}

export function ticketRouteOf(request: FastifyRequest): TicketRoute | undefined {
  const { key } = routeOf(request)
  return ticketRoutes.find(known => known === key)
}

/** Returns the access token or restricted ticket in the `authorization` header. */
export const bearerOf = ({ headers: { authorization } }: FastifyRequest): string | undefined =>
  authorization === undefined ? undefined : /^Bearer (.+)$/i.exec(authorization)?.[1]

/** Returns the restricted ticket that the request carries. It may be invalid. */
export function restrictedTicketOf(request: FastifyRequest): string | undefined {
  const bearer = bearerOf(request)
  if (bearer?.startsWith(ticketPrefix) === true) return bearer
  const ticket = (request.query as { readonly ticket?: string | readonly string[] }).ticket?.toString()
  if (ticket?.startsWith(ticketPrefix) !== true) return undefined
  // On the routes of questions, `ticket` is one of the user's parameters.
  const route = ticketRouteOf(request)
  return streamRoutes.some(stream => stream === route) ? ticket : undefined
}

/** Normalises the addresses of pages to their origins. Throws INVALID_CONFIGURATION. */
export function parseTicketOrigins(addresses: readonly string[]): readonly string[] {
  const refuse = (found: unknown): never => {
    throw new GlynError(
      'INVALID_CONFIGURATION',
      `http.ticketOrigins (--http-ticket-origin) has ${showValue(found)}; allowed: a list of exact origins without wildcards, such as https://shop.example.org`,
    )
  }
  if (!Array.isArray(addresses)) refuse(addresses)
  return addresses.map(address => {
    const url = URL.parse(address)
    return url !== null && /^https?:$/.test(url.protocol) && !url.host.includes('*')
      ? url.origin
      : refuse(address)
  })
}

export const unlistedOrigin = (origin: string | undefined): GlynError =>
  new GlynError(
    'FORBIDDEN',
    `pages of ${origin === undefined ? 'another site' : JSON.stringify(origin)} may not use restricted tickets on this node. To allow them, start the node with --http-ticket-origin ${origin ?? 'https://…'}`,
  )

/**
 * Sets the CORS headers, and returns true if it has answered a preflight request. It must run before anything can refuse
 * the request, so that the page can read why. Throws FORBIDDEN for the preflight of an origin that is not listed.
 */
export function applyCors(
  request: FastifyRequest,
  reply: FastifyReply,
  ticketOrigins: readonly string[],
): boolean {
  const { origin, 'access-control-request-method': method } = request.headers
  if (origin === undefined) return false
  const isPreflight = request.method === 'OPTIONS' && method !== undefined
  const isForTicket = isPreflight
    ? routePatterns.some(pattern => pattern.test(`${method} ${request.url.split('?')[0]}`))
    : ticketRouteOf(request) !== undefined && restrictedTicketOf(request) !== undefined
  if (!isForTicket) return false
  if (!ticketOrigins.includes(origin)) {
    if (isPreflight) throw unlistedOrigin(origin)
    return false
  }
  reply.header('access-control-allow-origin', origin)
  reply.header('access-control-expose-headers', 'preference-applied, retry-after, x-request-id')
  reply.header('vary', 'origin')
  if (isPreflight) void reply.code(204).headers(preflightHeaders).send()
  return isPreflight
}
