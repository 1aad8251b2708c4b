// Recognises requests with a restricted ticket.
import type { FastifyRequest } from 'fastify'
import { pageOriginOf } from '../../core/access/page-origin.ts'
import { GlynError } from '../../core/errors.ts'
import { showValue } from '../../core/text/format.ts'
import { routeOf } from '../request-route.ts'
import { ticketPrefix } from './restricted-tickets.ts'

/** An EventSource cannot send headers, so streams also take the ticket from the URL. */
const streamRoutes = ['GET /v1/watch/:name/:question', 'GET /v1/events'] as const

/** All routes that accept restricted tickets. None of them changes anything. */
export const ticketRoutes = [
  ...streamRoutes,
  'GET /v1/queries/:name/:question',
  'POST /v1/queries/:name/:question',
  'GET /v1/aggregates/:type/:id/events',
] as const

export type TicketRoute = (typeof ticketRoutes)[number]

export function ticketRouteOf(request: FastifyRequest): TicketRoute | undefined {
  const { key } = routeOf(request)
  return ticketRoutes.find(known => known === key)
}

/** Returns the access token, restricted ticket or JWT in the `authorization` header. */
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
  return addresses.map(address => pageOriginOf(address) ?? refuse(address))
}

export const unlistedOrigin = (origin: string | undefined): GlynError =>
  new GlynError(
    'FORBIDDEN',
    `pages of ${origin === undefined ? 'another site' : JSON.stringify(origin)} may not use restricted tickets on this node. To allow them, start the node with --http-ticket-origin ${origin ?? 'https://…'}`,
  )
