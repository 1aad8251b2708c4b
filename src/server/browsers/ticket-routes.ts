// The routes that issue restricted tickets, and the check on the routes that accept them.
import type { FastifyInstance, FastifyRequest } from 'fastify'
import { type TicketScope, ticketMsDefault, ticketMsMax } from '../../api/access/ticket-api.ts'
import { ticketOperations } from '../../api/operations/ticket-operations.ts'
import { GlynError } from '../../core/errors.ts'
import { callerOf, findCaller } from '../access/callers.ts'
import { checkBody, parametersOfQuestion } from '../routes/call-routes.ts'
import { readWatchParameters } from '../routes/watch-route.ts'
import {
  isGranted,
  outsideGrant,
  type RestrictedTickets,
  type TicketHolder,
  toGrant,
} from './restricted-tickets.ts'
import { type TicketRoute, ticketRouteOf } from './ticket-requests.ts'

type Fields = Readonly<Record<string, unknown>>

const answerScope = ({ params }: FastifyRequest, parameters: unknown): TicketScope => {
  const { name, question } = params as { readonly name: string; readonly question: string }
  return { type: 'answer', query: name, question, parameters: parameters as Fields }
}

const eventsScope = ({ params }: FastifyRequest): TicketScope => {
  const { type, id } = params as { readonly type: string; readonly id: string }
  return { type: 'events', aggregateType: type, aggregateId: id }
}

/** What a request asks for, or null if no ticket can allow it. Each entry reads the request exactly as its route does. */
const scopes: Readonly<Record<TicketRoute, (request: FastifyRequest) => TicketScope | null>> = {
  'GET /v1/watch/:name/:question': request => answerScope(request, readWatchParameters(request)),
  'GET /v1/queries/:name/:question': request =>
    answerScope(request, parametersOfQuestion(request.query as Record<string, string | string[]>)),
  'POST /v1/queries/:name/:question': request => answerScope(request, request.body ?? {}),
  'GET /v1/aggregates/:type/:id/events': eventsScope,
  'GET /v1/events'({ query }) {
    const { aggregateType, aggregateId, order } = query as Fields
    // A reader of the global order makes the cluster write ordering barriers, and one aggregate is ordered anyway.
    if (typeof aggregateType !== 'string' || typeof aggregateId !== 'string' || order !== undefined)
      return null
    return { type: 'events', aggregateType, aggregateId }
  },
}

/** Throws FORBIDDEN if the request has a restricted ticket and asks for anything else than the ticket opens. */
export function checkTicketScope(request: FastifyRequest): void {
  const caller = findCaller(request)
  if (caller?.isRestricted !== true) return
  const { grant } = caller as TicketHolder
  const route = ticketRouteOf(request)
  const scope = route === undefined ? null : scopes[route](request)
  const wanted = scope === null ? null : toGrant(scope)
  if (
    wanted === null ||
    !isGranted(grant, wanted.verb, wanted.about) ||
    wanted.parametersHash !== grant.parametersHash
  )
    throw outsideGrant(grant)
}

/** The `right` of each operation ensures that the issuer has the permission that the ticket grants. */
export function addTicketRoutes(app: FastifyInstance, tickets: RestrictedTickets): void {
  const add = (
    route: keyof typeof ticketOperations,
    toScope: (request: FastifyRequest, parameters: unknown) => TicketScope,
  ): void => {
    app.post(route.slice('POST '.length), async request => {
      const body = checkBody(request.body ?? {}, ticketOperations[route].body.json)
      const { parameters = {}, validForMs = ticketMsDefault } = body as Fields & {
        readonly validForMs?: number
      }
      if (validForMs > ticketMsMax)
        throw new GlynError(
          'INVALID_ARGUMENT',
          `validForMs is ${validForMs}; allowed: up to ${ticketMsMax} (one day). Clients renew their tickets automatically`,
        )
      return await tickets.create(callerOf(request), toScope(request, parameters), validForMs)
    })
  }
  add('POST /v1/tickets/queries/:name/:question', answerScope)
  add('POST /v1/tickets/aggregates/:type/:id', eventsScope)
}
