// The HTTP routes of broadcast messages and their subscribers.
import { z } from 'zod'
import { aggregateKey } from './event-schemas.ts'
import type { NodeSubscribers, PublishedMessage } from './node-api.ts'
import { type Operation, timeoutMs } from './operation.ts'
import { lastError, messageCounts, queryState } from './query-schemas.ts'
import { count, named, schemaOf } from './schema-of.ts'

const published = schemaOf<PublishedMessage>()(
  'PublishedMessage',
  z.object({
    id: z.string(),
    peers: count().describe('The number of neighbours that received the message to forward it.'),
  }),
)

const subscribers = schemaOf<readonly NodeSubscribers[]>()(
  'Subscribers',
  z.array(
    z.object({
      peerId: z.string(),
      name: z.string(),
      state: z.enum(['known', 'unknown']).describe('`unknown` means that the node did not respond in time.'),
      queries: z.array(
        z.object({
          name: z.string(),
          version: count(),
          state: queryState,
          lag: count(),
          lastError,
          messages: messageCounts.exactOptional(),
        }),
      ),
      error: z.string().nullable(),
    }),
  ),
)

export const messageOperations = {
  'POST /v1/messages': {
    id: 'publishMessage',
    group: 'queries',
    right: 'publish',
    summary: 'Broadcasts a message to the queries of all nodes, without storing it',
    body: {
      json: named(
        'Message',
        z.strictObject({
          type: z.string(),
          data: z.unknown().optional(),
          aggregate: aggregateKey.optional(),
        }),
      ),
    },
    answers: { 200: { json: published } },
    errors: ['OVERLOADED'],
    call: { method: 'publish', anyMember: true, isOnce: true },
  },
  'GET /v1/subscribers': {
    id: 'getSubscribers',
    group: 'queries',
    right: 'status',
    summary: 'Lists the queries that each node runs',
    parameters: [timeoutMs],
    answers: { 200: { json: subscribers } },
    call: { method: 'subscribers', anyMember: true, timeoutMs: 2000 },
  },
} satisfies Readonly<Record<string, Operation>>
