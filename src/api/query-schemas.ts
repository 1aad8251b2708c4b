// Schemas of query status, shared by several routes.
import { z } from 'zod'
import type { QueryStatus } from './queries-api.ts'
import { count, schemaOf, time } from './schema-of.ts'

const progress = z.object({ done: count(), total: count() }).describe('In entries, over all partitions.')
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
  dropped: count().describe('It was not running, or behind its bound.'),
})

export const queryStatus = schemaOf<QueryStatus>()(
  'QueryStatus',
  z.object({
    name: z.string(),
    formerly: z.string().exactOptional().describe('Its first name, where it has another one now.'),
    version: count(),
    state: queryState,
    reason: z.string().exactOptional().describe('What went wrong, while it does not go on because of that.'),
    lag: count().describe('Committed entries that it has not seen yet.'),
    lagSeconds: z.number().describe('The age of the oldest of them, about.'),
    ratePerSecond: z.number().describe('Events handled, over the last few seconds.'),
    parked: count().describe('Entries put aside because the handler failed at them.'),
    held: count().describe('Entries held back behind those.'),
    progress: progress.nullable().describe('While it catches up for the first time.'),
    building: z
      .object({
        version: count(),
        contentHash: z.string().nullable(),
        state: queryState,
        reason: z.string().exactOptional().describe('Why it does not get further.'),
        ratePerSecond: z.number(),
        progress,
        lastError,
        hasTooManyParked: z
          .literal(true)
          .exactOptional()
          .describe('It has parked more entries than the serving version, and waits for an operator.'),
      })
      .nullable()
      .describe('The next version, while it is built beside the one that answers.'),
    incomplete: z
      .object({ progress, reason: z.string(), forMs: count() })
      .exactOptional()
      .describe('Present while the query has no complete read model to answer from.'),
    positions: z.record(z.string(), count()).describe('The last index that it has seen, by partition.'),
    file: z.string().nullable(),
    lastError,
    messages: messageCounts.exactOptional().describe('Left out for a query without `onMessage`.'),
  }),
)
