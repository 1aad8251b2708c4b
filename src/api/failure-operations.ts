// The HTTP routes of failures.
import { z } from 'zod'
import { aggregateKey } from './event-schemas.ts'
import type { FailureList, FailureOutcome } from './failures-api.ts'
import { limit, type Operation, timeoutMs } from './operation.ts'
import { count, named, schemaOf, time } from './schema-of.ts'

const kind = z.enum(['query', 'consumer', 'handler', 'process'])
const silent = z.array(z.string()).describe('Names of members that did not answer.')

const failure = z.object({
  entry: z.string().describe('Names it.'),
  event: z
    .string()
    .nullable()
    .describe('The id of the event; of the first one, where one command had several.'),
  aggregate: aggregateKey,
  what: z.string().describe('Types of events, or of a command.'),
  state: z
    .enum(['failing', 'failed', 'refused', 'held', 'retrying'])
    .describe(
      '`failing`: it is tried again now and then, and what is behind it waits. `held`: it waits behind an earlier one of its aggregate.',
    ),
  attempts: count().nullable(),
  message: z.string().nullable(),
  stack: z.string().nullable(),
  time: time(),
  nodes: z.array(z.string()).describe('Names of the nodes that have it. Empty: the whole cluster.'),
  behind: z
    .array(z.object({ type: z.string(), aggregates: count() }))
    .describe('How many aggregates of each type have events that wait behind it.'),
})

const list = schemaOf<FailureList>()(
  'Failures',
  z.object({
    owners: z.array(z.object({ kind, name: z.string(), total: count(), failures: z.array(failure) })),
    silent,
  }),
)

const outcome = schemaOf<FailureOutcome>()(
  'FailureOutcome',
  z.object({
    handled: count(),
    dropped: count(),
    failed: z.array(failure.pick({ entry: true, aggregate: true, message: true, stack: true })),
    nodes: z.array(z.string()).describe('Names of the nodes that had any of it.'),
    silent,
  }),
)

const selection = named(
  'FailureSelection',
  z.object({
    kind,
    name: z.string().describe('Of the query, handler, process or consumer.'),
    of: z.string().min(1).optional().describe('An entry, or the id of an aggregate or an instance.'),
    all: z.literal(true).optional().describe('Instead of `of`.'),
  }),
)

const handling = (
  method: 'failures.retry' | 'failures.park' | 'failures.drop',
  docs: Pick<Operation, 'id' | 'summary' | 'audited'>,
): Operation => ({
  ...docs,
  group: 'cluster',
  right: 'operate',
  parameters: [timeoutMs],
  body: { json: selection },
  answers: { 200: { json: outcome } },
  errors: ['ENTITY_NOT_FOUND'],
  call: { method, timeoutMs: 60_000 },
})

export const failureOperations = {
  'GET /v1/failures': {
    id: 'getFailures',
    group: 'cluster',
    right: 'status',
    summary:
      'What queries, handlers, processes and consumers fail at, and what they have put aside, on all nodes',
    parameters: [limit('Of each of them; 100 when left out.'), timeoutMs],
    answers: { 200: { json: list } },
    call: { method: 'failures.list' },
  },
  'POST /v1/failures/retry': handling('failures.retry', {
    id: 'retryFailures',
    summary: 'Tries it again at once, on each node that has it',
  }),
  'POST /v1/failures/park': handling('failures.park', {
    id: 'parkFailures',
    summary: 'Puts aside what is failing now, so that what is behind it goes on',
    audited: ['kind', 'name', 'of', 'all'],
  }),
  'POST /v1/failures/drop': handling('failures.drop', {
    id: 'dropFailures',
    summary: 'Gives up what was put aside, for ever, on each node that has it',
    audited: ['kind', 'name', 'of', 'all'],
  }),
} satisfies Readonly<Record<string, Operation>>
