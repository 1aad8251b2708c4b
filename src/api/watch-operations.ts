// The HTTP route of live queries. It is separate from the routes of questions, where every name in the query string
// belongs to the user.
import { z } from 'zod'
import { failure } from './event-schemas.ts'
import { failover, type Operation, timeoutMs } from './operation.ts'
import { named } from './schema-of.ts'

export const watchRoute = '/v1/watch/:name/:question'

const history = named(
  'WatchedHistory',
  z.object({
    history: z.string().optional().describe('Identifies the history of the ids in this stream.'),
    isReset: z
      .boolean()
      .optional()
      .describe(
        'True if a restore or a recovery has lost entries before `after`, so the watch starts afresh.',
      ),
  }),
)

export const watchOperations = {
  'GET /v1/watch/:name/:question': {
    id: 'watchQuery',
    group: 'queries',
    right: 'query',
    summary: 'Watches the answer to a question, as server-sent events',
    description:
      'Each message is the whole answer, and its id is the position token of that answer. `event: token` has a newer id for an unchanged answer. `event: failure` carries the error that ends the stream. The response begins with the first answer, so earlier errors have their usual status.',
    parameters: [
      {
        name: 'parameters',
        description: 'The parameters of the question, as a JSON object.',
        schema: { type: 'string', default: '{}' },
      },
      {
        name: 'after',
        description: 'A position token, or `now`. The first answer includes the commands up to there.',
        schema: { type: 'string' },
      },
      {
        name: 'history',
        description:
          'The `history` that was reported with the token in `after`, or an empty string if there is none yet. With this parameter, `event: history` precedes the first answer.',
        schema: { type: 'string' },
      },
      { ...timeoutMs, description: 'How many milliseconds to wait for the first answer.' },
      {
        name: 'ticket',
        description: 'A restricted ticket. It replaces the access token, which an `EventSource` cannot send.',
        schema: { type: 'string' },
      },
      {
        name: 'Last-Event-ID',
        in: 'header',
        description: 'Replaces `after` when a client reconnects.',
        schema: { type: 'string' },
      },
      failover,
    ],
    answers: {
      200: {
        messages: named('WatchedAnswer', z.unknown().describe('The whole answer to the question.')),
        named: { token: named('WatchedToken', z.object({})), history, failure },
      },
      204: { isEmpty: true, description: 'An `EventSource` has reconnected after a permanent failure.' },
    },
    errors: ['UNKNOWN_QUERY', 'UNKNOWN_QUESTION', 'QUERY_FAILED', 'QUERY_LAGGING', 'OVERLOADED', 'TIMEOUT'],
  },
} satisfies Readonly<Record<string, Operation>>
