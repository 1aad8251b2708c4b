// The HTTP route of live queries. It is separate from the routes of questions, where every name in the query string
// belongs to the user.
import { failover, type Operation, timeoutMs, written } from './operation.ts'

export const watchRoute = '/v1/watch/:name/:question'

export const watchOperations = {
  'GET /v1/watch/:name/:question': {
    id: 'watchQuery',
    group: 'queries',
    right: 'query',
    isForUsers: true,
    isForVisitors: true,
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
      written,
    ],
    answers: {
      200: {
        messages: 'WatchedAnswer',
        named: { token: 'WatchedToken', history: 'WatchedHistory', failure: 'Error' },
      },
      204: { isEmpty: true, description: 'An `EventSource` has reconnected after a permanent failure.' },
    },
    errors: ['UNKNOWN_QUERY', 'UNKNOWN_QUESTION', 'QUERY_FAILED', 'QUERY_LAGGING', 'OVERLOADED', 'TIMEOUT'],
  },
  'POST /v1/watches': {
    id: 'watchQueries',
    group: 'queries',
    right: 'query',
    isCheckedByItem: true,
    isForUsers: true,
    isForVisitors: true,
    summary: 'Watches the answers to several questions, in one stream of server-sent events',
    description:
      'Each watch is authorised and fails separately. `event: failure` ends all of them, for example when the JWT expires. To change the list, close the stream and send the new list to any node, with the last `token`, `history` and `digest` of each watch.',
    parameters: [written],
    body: { json: 'WatchList' },
    answers: { 200: { messages: 'WatchListUpdate', named: { failure: 'Error' } } },
    errors: ['UNKNOWN_QUERY', 'UNKNOWN_QUESTION', 'QUERY_FAILED', 'QUERY_LAGGING', 'OVERLOADED', 'TIMEOUT'],
  },
} satisfies Readonly<Record<string, Operation>>
