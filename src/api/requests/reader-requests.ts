// The schemas of the requests to queries, reactions, consumers and projections.
import { z } from 'zod'
import type { PartitionProgress } from '../readers/projections-api.ts'

const watchesMax = 1000

const types = z.object({
  aggregateTypes: z.array(z.string()).exactOptional(),
  eventTypes: z.array(z.string()).exactOptional(),
})
const filter = types.describe('Selects events by type. An omitted list matches everything.')

const order = z
  .literal('cluster')
  .describe(
    '`cluster` delivers events in global order, to one client at a time. If omitted, each partition is ordered.',
  )

const partitionProgress = z.object({
  partition: z.int().min(0),
  index: z.int().min(0).describe('The last entry that was read.'),
  hash: z.string().describe('Identifies that entry. It is opaque.'),
  handledIndex: z.int().min(0).describe('The last entry that had events for the projection, or 0.'),
  handledHash: z.string(),
}) satisfies z.ZodType<PartitionProgress>

const state = {
  filter: types,
  progress: z
    .array(partitionProgress)
    .describe('The `progress` of the last page that the database has committed. It is empty at first.'),
}

const oneOrAll = (what: string) =>
  z.union([z.object({ of: z.string().min(1).describe(what) }), z.object({ all: z.literal(true) })])

const settling = (options: z.ZodRawShape) =>
  z.strictObject({ lease: z.string().min(1), ...options, timeoutMs: z.int().min(1).optional() })

export const readerRequests = {
  QuestionParameters: z.record(z.string(), z.unknown()),
  SqlSelect: z.strictObject({
    sql: z.string(),
    parameters: z
      .record(z.string(), z.unknown())
      .optional()
      .describe('The values for placeholders such as `:name` in the statement.'),
    limit: z.int().min(0).optional().describe('The maximum number of rows.'),
  }),
  WatchList: z.strictObject({
    watches: z
      .array(
        z.strictObject({
          name: z.string().describe('The name of the query.'),
          question: z.string(),
          parameters: z
            .string()
            .optional()
            .describe('The parameters of the question, as JSON text. The default is `{}`.'),
          after: z
            .string()
            .optional()
            .describe('A position token, or `now`. The first update includes the commands up to there.'),
          history: z
            .string()
            .optional()
            .describe('The `history` that was reported with the token in `after`.'),
          digest: z.string().optional().describe('The digest of the answer that the client already has.'),
          timeoutMs: z
            .int()
            .min(1)
            .optional()
            .describe('How many milliseconds to wait for the first update.'),
        }),
      )
      .min(1)
      .max(watchesMax),
  }),
  ParkedSelection: oneOrAll('An entry such as `3:17`, or the id of an aggregate.'),
  ParkedEventSelection: oneOrAll('The id of an event or of an aggregate.'),
  RefusedSelection: oneOrAll('An entry such as `2.0/acc-1`, or the id of an instance.'),
  FailureSelection: z.object({
    kind: z.enum(['query', 'consumer', 'handler', 'process']),
    name: z.string().describe('The name of the query, handler, process manager or consumer.'),
    of: z.string().min(1).optional().describe('An entry, or the id of an aggregate or an instance.'),
    all: z.literal(true).optional().describe('Selects all failures, instead of `of`.'),
  }),
  EndInstance: z.strictObject({
    reason: z.string().describe('Why it is ended, in up to 500 characters. Its story shows this.'),
    run: z.int().positive().optional().describe('The `run` in the list. Required for a restarted instance.'),
  }),
  HandOver: z.object({
    to: z.string().min(1).describe('The name of the handler or process manager that takes over.'),
  }),
  NewConsumer: z.object({
    from: z
      .string()
      .optional()
      .describe('The starting position: `start`, `now` (default), a position token, or a time in ISO 8601.'),
    filter: filter.optional(),
    order: order.optional(),
    maxAttempts: z
      .int()
      .min(1)
      .optional()
      .describe('An event is parked after this many failures. Defaults to 10.'),
  }),
  ConsumerPlace: z.object({
    from: z
      .string()
      .optional()
      .describe(
        '`start`, `now`, a position token, or a time in ISO 8601. If omitted, the consumer continues from its checkpoint.',
      ),
    filter: filter.optional().describe('The new filter. If omitted, the filter is unchanged.'),
    backfill: z
      .union([z.literal(true), z.array(z.string())])
      .optional()
      .describe(
        'With `filter`: first delivers earlier events that the consumer has not had, either of the listed types or, with `true`, all that match the filter.',
      ),
  }),
  Ack: settling({
    through: z
      .string()
      .optional()
      .describe('Acknowledges only up to this event id, and renews the lease for the remaining events.'),
  }),
  Nack: settling({
    event: z
      .string()
      .optional()
      .describe('The id of the event. Earlier events are acknowledged. Defaults to the first event.'),
    error: z
      .string()
      .optional()
      .describe(
        'Why the event failed. It is redelivered after a delay, and parked after `maxAttempts`. If omitted, it is redelivered at once.',
      ),
  }),
  Extend: settling({
    leaseMs: z
      .int()
      .min(1)
      .optional()
      .describe('The new duration of the lease, counted from now. Defaults to 30,000.'),
  }),
  PartitionProgress: partitionProgress,
  ProjectionState: z.object(state),
  ProjectionReport: z.object({
    ...state,
    error: z.string().optional().describe('Why the projection is failing.'),
  }),
}
