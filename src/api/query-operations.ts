// The HTTP routes of queries.
import { z } from 'zod'
import { aggregateKey } from './event-schemas.ts'
import {
  after,
  failover,
  handlingDeadLetters,
  limit,
  type Operation,
  partial,
  timeoutMs,
} from './operation.ts'
import type { ParkedList, ParkedOutcome, SqlAnswer } from './queries-api.ts'
import { queryStatus } from './query-schemas.ts'
import { count, named, schemaOf, time } from './schema-of.ts'

const parkedCounts = z.object({ failed: count(), held: count() })
const parkedEntry = {
  entry: z.string().describe('`<partition>:<index>`'),
  aggregate: aggregateKey,
  message: z.string().nullable(),
  stack: z.string().nullable(),
}

const parkedList = schemaOf<ParkedList>()(
  'ParkedList',
  z.object({
    counts: parkedCounts,
    entries: z.array(
      z.object({
        ...parkedEntry,
        events: z.array(z.object({ id: z.string(), type: z.string() })),
        state: z.enum(['failed', 'held']),
        attempts: count(),
        time: time(),
      }),
    ),
  }),
)

const parkedOutcome = schemaOf<ParkedOutcome>()(
  'ParkedOutcome',
  z.object({
    dropped: count(),
    handled: count(),
    failed: z.array(z.object(parkedEntry)).describe('The first 100 at which the handler failed again.'),
    counts: parkedCounts,
  }),
)

const parkedSelection = named(
  'ParkedSelection',
  z.union([
    z.object({ of: z.string().min(1).describe('An entry, `3:17`, or the id of an aggregate.') }),
    z.object({ all: z.literal(true) }),
  ]),
)

const sqlAnswer = schemaOf<SqlAnswer>()(
  'SqlAnswer',
  z.object({
    columns: z.array(z.string()),
    rows: z.array(
      z.record(z.string(), z.union([z.string(), z.number(), z.null(), z.object({ base64: z.string() })])),
    ),
    truncated: z.boolean().describe('There are more rows.'),
  }),
)

const parameters = named('QuestionParameters', z.record(z.string(), z.unknown()))
const answer = named('QueryAnswer', z.unknown().describe('Whatever the question answers.'))

const errorsOfQueries = ['UNKNOWN_QUERY', 'QUERY_FAILED', 'OVERLOADED', 'TIMEOUT'] as const

const change = (action: 'rebuild' | 'pause' | 'resume', summary: string): Operation => ({
  id: `${action}Query`,
  group: 'queries',
  right: 'operate',
  summary,
  answers: { 200: { json: queryStatus } },
  errors: ['UNKNOWN_QUERY', 'QUERY_FAILED'],
  call: { method: `queries.${action}` },
})

const handleParked = handlingDeadLetters({
  group: 'queries',
  selection: parkedSelection,
  outcome: parkedOutcome,
  errors: [...errorsOfQueries, 'ENTITY_NOT_FOUND'],
})

export const queryOperations = {
  'GET /v1/queries': {
    id: 'getQueries',
    group: 'queries',
    right: 'status',
    summary: 'All queries: state, lag, rate, progress, what is built beside, last error',
    answers: { 200: { json: named('QueryStatuses', z.array(queryStatus)) } },
    call: { method: 'queries.list' },
  },
  'GET /v1/queries/:name/:question': {
    id: 'askQuery',
    group: 'queries',
    right: 'query',
    summary: 'Asks a query; the parameters of the question are in the query string',
    parameters: [
      {
        name: 'parameters',
        description:
          'Each by its own name: `?id=acc-1`. `?parameters[id]=acc-1` is the same, and so is `?parameters={"id":"acc-1"}`. If a parameter of the question is itself called `parameters`, send a JSON object in it as `?parameters[parameters]={…}`, or use `POST`.',
        schema: { type: 'object', additionalProperties: { type: 'string' } },
      },
      ...after,
      timeoutMs,
      partial,
      failover,
    ],
    answers: { 200: { json: answer } },
    errors: [...errorsOfQueries, 'UNKNOWN_QUESTION', 'QUERY_LAGGING'],
  },
  'POST /v1/queries/:name/:question': {
    id: 'askQueryWithJson',
    group: 'queries',
    right: 'query',
    summary: 'Asks a query; the parameters of the question are the body',
    parameters: [...after, timeoutMs, partial, failover],
    body: { json: parameters },
    isBodyOptional: true,
    answers: { 200: { json: answer } },
    errors: [...errorsOfQueries, 'UNKNOWN_QUESTION', 'QUERY_LAGGING'],
    call: { method: 'query', jsonMethod: 'queryJson', anyMember: true },
  },
  'POST /v1/queries/:name/-/rebuild': change('rebuild', 'Builds its read model again beside the old one'),
  'POST /v1/queries/:name/-/pause': change('pause', 'It sees no more events until it is resumed'),
  'POST /v1/queries/:name/-/resume': change('resume', 'It sees events again'),
  'POST /v1/queries/:name/sql': {
    id: 'selectFromQuery',
    group: 'queries',
    right: 'sql',
    summary: 'Runs one select on its read model',
    parameters: [...after, timeoutMs, partial],
    body: {
      json: named(
        'SqlSelect',
        z.strictObject({
          sql: z.string(),
          parameters: z.record(z.string(), z.unknown()).optional().describe('For `:name` in the text.'),
          limit: count().optional().describe('Rows of the answer at most.'),
        }),
      ),
    },
    answers: { 200: { json: sqlAnswer } },
    errors: [...errorsOfQueries, 'QUERY_LAGGING'],
    call: { method: 'queries.sql', bodyArguments: ['sql', 'parameters'] },
  },
  'GET /v1/queries/:name/parked': {
    id: 'getParked',
    group: 'queries',
    right: 'status',
    summary: 'What the query failed at and put aside, and what is held back behind that',
    parameters: [limit('100 when left out.'), timeoutMs],
    answers: { 200: { json: parkedList } },
    errors: errorsOfQueries,
    call: { method: 'queries.parked' },
  },
  'POST /v1/queries/:name/parked/retry': handleParked(
    { method: 'queries.retryParked', timeoutMs: 60_000 },
    'Handles again what was put aside',
  ),
  'POST /v1/queries/:name/parked/drop': handleParked(
    { method: 'queries.dropParked', timeoutMs: 60_000 },
    'Discards what was put aside, for ever',
  ),
} satisfies Readonly<Record<string, Operation>>
