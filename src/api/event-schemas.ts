// Schemas that several routes share: events, outcomes and errors.
import { z } from 'zod'
import { errorSummaries } from '../core/error-summaries.ts'
import type { ErrorBody, ErrorCode } from '../core/errors.ts'
import type { EventEnvelope } from '../core/event.ts'
import type { Outcome } from '../core/outcome.ts'
import { count, named, schemaOf, time } from './schema-of.ts'
import { statusOfError } from './status-of-error.ts'

export const aggregateKey = named('AggregateKey', z.object({ type: z.string(), id: z.string() }))
export const position = named('Position', z.object({ partition: count(), index: count() }))
export const metadata = z.record(z.string(), z.string())

export const event = schemaOf<EventEnvelope>()(
  'Event',
  z.object({
    id: z
      .string()
      .describe(
        '`<aggregate type>/<aggregate id>/<sequence>`. If `upcast` splits an event, the ids of the later parts end in `#2`, `#3` and so on.',
      ),
    aggregate: aggregateKey,
    sequence: z
      .int()
      .min(1)
      .describe('The number of the event within its aggregate, from 1 and without gaps.'),
    position,
    type: z.string(),
    version: z.int().min(1).describe('The schema version of the data.'),
    data: z.unknown(),
    metadata,
    commandId: z.string(),
    time: time().describe(
      'When the leader decided the command. Order events by position or sequence, never by time.',
    ),
    key: z.string().exactOptional().describe('The id of the key that encrypts the stored data.'),
  }),
)

const accepted = named(
  'Accepted',
  z.object({
    type: z.literal('accepted'),
    commandId: z.string(),
    aggregate: aggregateKey,
    events: z.array(event).describe('Empty if the command produced no events.'),
    sequence: count().describe('The sequence of the aggregate after this command.'),
    position,
    token: z.string().describe('A position token, for `after` and `from`.'),
    replicas: count().describe('The number of replicas that are known to have the events on disk.'),
    replayed: z
      .boolean()
      .describe('True if this command id was already decided. This is then the first outcome.'),
  }),
)

const rejected = named(
  'Rejected',
  z.object({
    type: z.literal('rejected'),
    commandId: z.string(),
    code: z.string().describe('The rejection code, as the aggregate defines it.'),
    message: z.string(),
    details: z.unknown().optional(),
  }),
)

/** The two outcomes are separate because each has its own HTTP status. */
export const outcomes = { accepted, rejected }
export const outcome = schemaOf<Outcome>()('Outcome', z.discriminatedUnion('type', [accepted, rejected]))

const codes = Object.entries(errorSummaries).map(
  ([code, { meaning, action }]) =>
    `- \`${code}\` (${statusOfError[code as ErrorCode]}): ${meaning} ${action}`,
)

export const errorBody = schemaOf<ErrorBody>()(
  'ErrorBody',
  z.object({
    code: z
      .string()
      .describe(`A stable error code. The codes, with their HTTP statuses:\n\n${codes.join('\n')}`),
    message: z.string().describe('A description for people. Its wording may change between releases.'),
    retryable: z.boolean().describe('True if the same request, with the same command id, may succeed later.'),
    details: z.unknown().optional(),
  }),
)

/** The error response of every route. */
export const failure = named('Error', z.object({ error: errorBody }))

export const quarantined = named(
  'QuarantinedAggregate',
  z.object({
    aggregate: aggregateKey,
    partition: count(),
    sequence: count().describe('The sequence of the first event that the code of the aggregate cannot read.'),
    eventType: z.string(),
    version: count(),
    misfit: z.enum(['unknown-type', 'unknown-version', 'upcast-failed', 'apply-failed', 'events-lost']),
    reason: z.string(),
    since: time(),
  }),
)
