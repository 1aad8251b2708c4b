// The HTTP routes of queries.
import { type QueryVerification, withoutSamples } from '../../readers/query/verify/verification.ts'
import {
  after,
  type Call,
  failover,
  handlingDeadLetters,
  limit,
  type Operation,
  partial,
  timeoutMs,
  timeoutMsMax,
  written,
} from './operation.ts'

const errorsOfQueries = ['UNKNOWN_QUERY', 'QUERY_FAILED', 'OVERLOADED', 'TIMEOUT'] as const

const change = (action: 'rebuild' | 'pause' | 'resume', summary: string): Operation => ({
  id: `${action}Query`,
  group: 'queries',
  right: 'operate',
  summary,
  answers: { 200: { json: 'QueryStatus' } },
  errors: ['UNKNOWN_QUERY', 'QUERY_FAILED'],
  call: { method: `queries.${action}` },
})

const samplesOnlyWithSql: NonNullable<Call['forCaller']> = (verification: QueryVerification, _maySee, may) =>
  may('sql') ? verification : withoutSamples(verification)

const handleParked = handlingDeadLetters({
  group: 'queries',
  selection: 'ParkedSelection',
  outcome: 'ParkedOutcome',
  errors: [...errorsOfQueries, 'ENTITY_NOT_FOUND'],
})

export const queryOperations = {
  'GET /v1/queries': {
    id: 'getQueries',
    group: 'queries',
    right: 'status',
    summary: 'Lists the queries of this node with their state, lag, rate, build progress and last error',
    answers: { 200: { json: 'QueryStatuses' } },
    call: { method: 'queries.list' },
  },
  'GET /v1/queries/:name/:question': {
    id: 'askQuery',
    group: 'queries',
    right: 'query',
    isForUsers: true,
    isForVisitors: true,
    summary: 'Asks a query, with the parameters in the query string',
    parameters: [
      {
        name: 'parameters',
        description:
          'Pass each parameter under its own name, as in `?id=acc-1`. `?parameters[id]=acc-1` and `?parameters={"id":"acc-1"}` are equivalent. If a parameter of the question is itself called `parameters`, send a JSON object in it as `?parameters[parameters]={…}`, or use `POST`.',
        schema: { type: 'object', additionalProperties: { type: 'string' } },
      },
      ...after,
      timeoutMs,
      partial,
      failover,
    ],
    answers: { 200: { json: 'QueryAnswer' } },
    errors: [...errorsOfQueries, 'UNKNOWN_QUESTION', 'QUERY_LAGGING'],
  },
  'POST /v1/queries/:name/:question': {
    id: 'askQueryWithJson',
    group: 'queries',
    right: 'query',
    isForUsers: true,
    isForVisitors: true,
    summary: 'Asks a query, with the parameters in the body',
    parameters: [...after, timeoutMs, partial, failover, written],
    call: { method: 'query', jsonMethod: 'queryJson', anyMember: true },
    body: { json: 'QuestionParameters' },
    isBodyOptional: true,
    answers: { 200: { json: 'QueryAnswer' } },
    errors: [...errorsOfQueries, 'UNKNOWN_QUESTION', 'QUERY_LAGGING'],
  },
  'POST /v1/queries/:name/-/rebuild': change(
    'rebuild',
    'Rebuilds the read model of a query, while the old one keeps answering',
  ),
  'POST /v1/queries/:name/-/pause': change('pause', 'Pauses the event processing of a query'),
  'POST /v1/queries/:name/-/resume': change('resume', 'Resumes a paused query'),
  'POST /v1/queries/:name/-/verify': {
    id: 'verifyQuery',
    group: 'queries',
    right: 'operate',
    summary: 'Compares the read model of a query with a replay of the history',
    description:
      'The result has sample rows only if the caller also has the permission `sql` for this query.',
    parameters: [
      {
        name: 'wait',
        description: 'With false, the call returns as soon as the verification has started.',
        schema: { type: 'boolean' },
      },
      {
        name: 'accept',
        description:
          'With true, the node keeps the rows without a replay, and ends the reports that doubt them.',
        schema: { type: 'boolean' },
      },
      timeoutMs,
    ],
    answers: { 200: { json: 'QueryVerification' } },
    errors: [...errorsOfQueries, 'QUERY_LAGGING'],
    call: { method: 'queries.verify', timeoutMs: timeoutMsMax, forCaller: samplesOnlyWithSql },
  },
  'GET /v1/queries/:name/-/verification': {
    id: 'getQueryVerification',
    group: 'queries',
    right: 'operate',
    summary: 'Returns the progress or the result of the last verification of a query',
    answers: { 200: { json: 'QueryVerification' } },
    errors: ['UNKNOWN_QUERY', 'ENTITY_NOT_FOUND'],
    call: { method: 'queries.verification', forCaller: samplesOnlyWithSql },
  },
  'POST /v1/queries/:name/sql': {
    id: 'selectFromQuery',
    group: 'queries',
    right: 'sql',
    summary: 'Runs one SELECT on the read model of a query',
    parameters: [...after, timeoutMs, partial, written],
    body: { json: 'SqlSelect' },
    answers: { 200: { json: 'SqlAnswer' } },
    errors: [...errorsOfQueries, 'QUERY_LAGGING'],
    call: { method: 'queries.sql', bodyArguments: ['sql', 'parameters'] },
  },
  'GET /v1/queries/:name/parked': {
    id: 'getParked',
    group: 'queries',
    right: 'status',
    summary: 'Lists the parked entries of a query, and the entries held back behind them',
    parameters: [limit('The maximum number of entries. Defaults to 100.'), timeoutMs],
    answers: { 200: { json: 'ParkedList' } },
    errors: errorsOfQueries,
    call: { method: 'queries.parked' },
  },
  'POST /v1/queries/:name/parked/retry': handleParked(
    { method: 'queries.retryParked', timeoutMs: 60_000 },
    'Retries the parked entries of a query',
  ),
  'POST /v1/queries/:name/parked/drop': handleParked(
    { method: 'queries.dropParked', timeoutMs: 60_000 },
    'Permanently discards parked entries of a query',
  ),
} satisfies Readonly<Record<string, Operation>>
