// The HTTP routes of failures.
import { z } from 'zod'
import { aggregateKey } from './event-schemas.ts'
import type { FailureList, FailureOutcome } from './failures-api.ts'
import { limit, type Operation, timeoutMs } from './operation.ts'
import { count, named, schemaOf, time } from './schema-of.ts'

const kind = z.enum(['query', 'consumer', 'handler', 'process'])
const silent = z.array(z.string()).describe('The names of the members that did not respond.')

const failure = z.object({
  entry: z.string().describe('The identifier of the entry.'),
  event: z
    .string()
    .nullable()
    .describe(
      'The id of the event, or of the first event if a command produced several. Null for a command.',
    ),
  aggregate: aggregateKey,
  what: z.string().describe('The event types, or the command type.'),
  state: z
    .enum(['failing', 'failed', 'refused', 'held', 'retrying'])
    .describe(
      '`failing`: the item is retried periodically, and blocks later items. `held`: it waits behind an earlier item of its aggregate.',
    ),
  attempts: count().nullable(),
  message: z.string().nullable(),
  stack: z.string().nullable(),
  time: time(),
  nodes: z
    .array(z.string())
    .describe('The names of the affected nodes. Empty if the failure is cluster-wide.'),
  behind: z
    .array(z.object({ type: z.string(), aggregates: count() }))
    .describe('The number of blocked aggregates, by type.'),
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
    nodes: z.array(z.string()).describe('The names of the affected nodes.'),
    silent,
  }),
)

const selection = named(
  'FailureSelection',
  z.object({
    kind,
    name: z.string().describe('The name of the query, handler, process manager or consumer.'),
    of: z.string().min(1).optional().describe('An entry, or the id of an aggregate or an instance.'),
    all: z.literal(true).optional().describe('Selects all failures, instead of `of`.'),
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
      'Lists the failing and parked items of queries, handlers, process managers and consumers on all nodes',
    parameters: [limit('The maximum number of failures per reader. Defaults to 100.'), timeoutMs],
    answers: { 200: { json: list } },
    call: { method: 'failures.list' },
  },
  'POST /v1/failures/retry': handling('failures.retry', {
    id: 'retryFailures',
    summary: 'Retries failures at once on every affected node',
  }),
  'POST /v1/failures/park': handling('failures.park', {
    id: 'parkFailures',
    summary: 'Parks failing items, so that later items can proceed',
    audited: ['kind', 'name', 'of', 'all'],
  }),
  'POST /v1/failures/drop': handling('failures.drop', {
    id: 'dropFailures',
    summary: 'Permanently discards parked items on every affected node',
    audited: ['kind', 'name', 'of', 'all'],
  }),
} satisfies Readonly<Record<string, Operation>>
