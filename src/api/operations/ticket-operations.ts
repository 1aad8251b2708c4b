// The HTTP routes that issue restricted tickets.
import { z } from 'zod'
import { ticketMsDefault, ticketMsMax } from '../access/ticket-api.ts'
import type { Operation } from './operation.ts'
import { named } from './request-schemas.ts'

const validForMs = z
  .int()
  .min(1)
  .optional()
  .describe(
    `How long the ticket is valid. The default is ${ticketMsDefault}, and the maximum ${ticketMsMax}.`,
  )

const usage = 'A page sends it as `authorization: Bearer <ticket>`, or as the parameter `ticket` of a stream.'

export const ticketOperations = {
  'POST /v1/tickets/queries/:name/:question': {
    id: 'createAnswerTicket',
    group: 'tokens',
    right: 'query',
    summary: 'Issues a ticket that asks and watches one question with fixed parameters',
    description: usage,
    body: {
      json: named(
        'NewAnswerTicket',
        z.strictObject({
          parameters: z
            .record(z.string(), z.unknown())
            .optional()
            .describe('The only parameters that the ticket allows. The default is `{}`.'),
          validForMs,
        }),
      ),
    },
    isBodyOptional: true,
    answers: { 200: { json: 'RestrictedTicket' } },
  },
  'POST /v1/tickets/aggregates/:type/:id': {
    id: 'createEventsTicket',
    group: 'tokens',
    right: 'events',
    summary: 'Issues a ticket that loads and streams the events of one aggregate',
    description: usage,
    body: { json: named('NewEventsTicket', z.strictObject({ validForMs })) },
    isBodyOptional: true,
    answers: { 200: { json: 'RestrictedTicket' } },
  },
} satisfies Readonly<Record<string, Operation>>
