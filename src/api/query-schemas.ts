// Schemas of query status, shared by several routes.
import { z } from 'zod'
import type { QueryStatus } from './queries-api.ts'
import { count, schemaOf, time } from './schema-of.ts'

const progress = z
  .object({ done: count(), total: count() })
  .describe('The progress in log entries, summed over all partitions.')
export const lastError = z
  .object({ message: z.string(), stack: z.string().nullable(), time: time() })
  .nullable()
export const queryState = z.enum([
  'loading',
  'running',
  'catching-up',
  'retrying',
  'paused',
  'stopped',
  'failed',
])

export const messageCounts = z.object({
  handled: count(),
  failed: count(),
  dropped: count().describe(
    'The number of messages dropped because the query was not running or its queue was full.',
  ),
})

export const queryStatus = schemaOf<QueryStatus>()(
  'QueryStatus',
  z.object({
    name: z.string(),
    formerly: z.string().exactOptional().describe('The original name, if the query was renamed.'),
    version: count(),
    state: queryState,
    reason: z.string().exactOptional().describe('The error that stalls the query, if any.'),
    lag: count().describe('The number of committed entries that the query has not processed.'),
    lagSeconds: z.number().describe('The approximate age of the oldest unprocessed entry.'),
    ratePerSecond: z.number().describe('Events processed per second, over the last few seconds.'),
    busyMs: z
      .number()
      .exactOptional()
      .describe('The time for which the query has worked since the node started.'),
    busyShare: z
      .number()
      .exactOptional()
      .describe('The share of the last ten seconds in which it worked, from 0 to 1.'),
    eventsPerSecond: z
      .number()
      .exactOptional()
      .describe('Events that its versions handled per second, in the last ten seconds.'),
    parked: count().describe('The number of entries that were parked because `handle` failed.'),
    held: count().describe('The number of entries held back behind parked ones.'),
    progress: progress.nullable().describe('Set while the query catches up for the first time.'),
    building: z
      .object({
        version: count(),
        contentHash: z.string().nullable(),
        state: queryState,
        reason: z.string().exactOptional().describe('The error that stalls the build, if any.'),
        ratePerSecond: z.number(),
        progress,
        lastError,
        hasTooManyParked: z
          .literal(true)
          .exactOptional()
          .describe(
            'The new version has parked more entries than the serving version, and waits for an operator.',
          ),
      })
      .nullable()
      .describe('The next version, while it is built beside the serving version.'),
    incomplete: z
      .object({ progress, reason: z.string(), forMs: count() })
      .exactOptional()
      .describe('Present while the query has no complete read model to answer from.'),
    positions: z.record(z.string(), count()).describe('The last processed index, by partition.'),
    file: z.string().nullable(),
    lastError,
    copies: z
      .object({
        wanted: count().describe('The value of `copies` in the definition.'),
        nodes: z
          .array(z.string())
          .describe('The nodes that the query is placed on. Empty while it runs on every node.'),
        retiring: z.array(z.string()).describe('The nodes that keep their copy until those have caught up.'),
        answeredBy: z
          .string()
          .nullable()
          .exactOptional()
          .describe(
            'If this node has no copy: the node whose copy the status describes, or null if none answered.',
          ),
      })
      .exactOptional()
      .describe('Present in the list of queries for a query that runs on some nodes only.'),
    messages: messageCounts.exactOptional().describe('Absent for a query without `onMessage`.'),
    failedAnswers: z
      .array(
        z.object({
          question: z.string(),
          state: z
            .enum(['failing', 'occasional', 'recovered'])
            .describe(
              '`failing`: at least a tenth of its recent calls failed. `occasional`: fewer did. `recovered`: it has not failed for 15 minutes, or since the code was replaced.',
            ),
          failures: count().describe('The number of failed calls since the node started.'),
          lastError: lastError.unwrap(),
        }),
      )
      .exactOptional()
      .describe('The questions whose answers have thrown, hung or been too large on this node.'),
  }),
)
