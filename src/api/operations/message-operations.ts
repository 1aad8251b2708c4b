// The HTTP routes of broadcast messages and their subscribers.
import { type Operation, timeoutMs } from './operation.ts'

export const messageOperations = {
  'POST /v1/messages': {
    id: 'publishMessage',
    group: 'queries',
    right: 'publish',
    summary: 'Broadcasts a message to the queries of all nodes, without storing it',
    body: { json: 'Message' },
    answers: { 200: { json: 'PublishedMessage' } },
    errors: ['OVERLOADED'],
    call: { method: 'publish', anyMember: true, isOnce: true },
  },
  'GET /v1/subscribers': {
    id: 'getSubscribers',
    group: 'queries',
    right: 'status',
    summary: 'Lists the queries that each node runs',
    parameters: [timeoutMs],
    answers: { 200: { json: 'Subscribers' } },
    call: { method: 'subscribers', anyMember: true, timeoutMs: 2000 },
  },
} satisfies Readonly<Record<string, Operation>>
