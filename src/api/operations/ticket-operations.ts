// The HTTP routes that issue restricted tickets.
import type { Operation } from './operation.ts'

const usage = 'A page sends it as `authorization: Bearer <ticket>`, or as the parameter `ticket` of a stream.'

export const ticketOperations = {
  'POST /v1/tickets/queries/:name/:question': {
    id: 'createAnswerTicket',
    group: 'tokens',
    right: 'query',
    summary: 'Issues a ticket that asks and watches one question with fixed parameters',
    description: usage,
    body: { json: 'NewAnswerTicket' },
    isBodyOptional: true,
    answers: { 200: { json: 'RestrictedTicket' } },
  },
  'POST /v1/tickets/aggregates/:type/:id': {
    id: 'createEventsTicket',
    group: 'tokens',
    right: 'events',
    summary: 'Issues a ticket that loads and streams the events of one aggregate',
    description: usage,
    body: { json: 'NewEventsTicket' },
    isBodyOptional: true,
    answers: { 200: { json: 'RestrictedTicket' } },
  },
} satisfies Readonly<Record<string, Operation>>
