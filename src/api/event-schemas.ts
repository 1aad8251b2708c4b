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
        '`<aggregate type>/<aggregate id>/<sequence>`; behind it `#2`, `#3` … for later parts of an event that `upcast` has split',
      ),
    aggregate: aggregateKey,
    sequence: z.int().min(1).describe('Place within the aggregate: 1, 2, 3 … without gaps.'),
    position,
    type: z.string(),
    version: z.int().min(1).describe('Of the schema of its data.'),
    data: z.unknown(),
    metadata,
    commandId: z.string(),
    time: time().describe('When the leader decided. Data, never an order.'),
    key: z.string().exactOptional().describe('Id of the key that the data rest encrypted with.'),
  }),
)

const accepted = named(
  'Accepted',
  z.object({
    type: z.literal('accepted'),
    commandId: z.string(),
    aggregate: aggregateKey,
    events: z.array(event).describe('Empty for a command that had nothing to say.'),
    sequence: count().describe('Of the aggregate after this command.'),
    position,
    token: z.string().describe('For `after` and `from`.'),
    replicas: count().describe('Replicas known to hold the events on their disks.'),
    replayed: z.boolean().describe('This command id had been decided before; this is its first outcome.'),
  }),
)

const rejected = named(
  'Rejected',
  z.object({
    type: z.literal('rejected'),
    commandId: z.string(),
    code: z.string().describe('As the domain names it.'),
    message: z.string(),
    details: z.unknown().optional(),
  }),
)

/** The two outcomes are separate because each has its own HTTP status. */
export const outcomes = { accepted, rejected }
export const outcome = schemaOf<Outcome>()('Outcome', z.discriminatedUnion('type', [accepted, rejected]))

const codes = Object.entries(errorSummaries).map(
  ([code, summary]) => `- \`${code}\` (${statusOfError[code as ErrorCode]}): ${summary}`,
)

export const errorBody = schemaOf<ErrorBody>()(
  'ErrorBody',
  z.object({
    code: z
      .string()
      .describe(`Stable. In brackets the status that an answer has then:\n\n${codes.join('\n')}`),
    message: z.string().describe('For people.'),
    retryable: z.boolean().describe('The same call, with the same command id, may succeed later.'),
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
    sequence: count().describe('Of the first event that its code cannot read.'),
    eventType: z.string(),
    version: count(),
    misfit: z.enum(['unknown-type', 'unknown-version', 'upcast-failed', 'apply-failed', 'events-lost']),
    reason: z.string(),
    since: time(),
  }),
)
