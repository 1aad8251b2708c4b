// The HTTP routes that list handlers and process managers with their figures in the whole cluster.
import { z } from 'zod'
import { type Operation, timeoutMs } from './operation.ts'
import type { ReactionTotal } from './reaction-totals.ts'
import { count, named, schemaOf } from './schema-of.ts'
import { nodeStatus } from './status-schemas.ts'

const missingPartitions = z.object({
  partitions: z.array(count()),
  node: z.string().nullable().describe('The name of their leader, or null if they have none.'),
  reason: z.enum(['no-leader', 'no-answer', 'earlier-release', 'not-loaded', 'starting']),
})

const reactionTotal = schemaOf<ReactionTotal>()(
  'ReactionTotal',
  nodeStatus.shape.reactions.element
    .omit({
      leftBehind: true,
      droppedTimers: true,
      ambiguousTimeZones: true,
      unhandledRejections: true,
      ownChain: true,
    })
    .extend({
      partitions: count().describe('The number of partitions that the figures cover.'),
      lastErrorNode: z.string().nullable().describe('The name of the member that reported `lastError`.'),
      isComplete: z.boolean().describe('False if the figures lack some partitions.'),
      missing: z.array(missingPartitions).describe('The partitions that the figures lack.'),
    }),
)

const listing = {
  right: 'status',
  description:
    'The fields are those of `reactions` in `GET /v1/cluster`, combined for all members. Counts and rates are sums, `lagSeconds` and `busyShare` are the highest, and `state` is the worst.',
  parameters: [timeoutMs],
  answers: { 200: { json: named('ReactionTotals', z.array(reactionTotal)) } },
} as const

export const reactionListOperations = {
  'GET /v1/handlers': {
    ...listing,
    id: 'getHandlers',
    group: 'handlers',
    summary: 'Lists the handlers and activities, with their figures in the whole cluster',
    call: { method: 'handlers.list' },
  },
  'GET /v1/processes': {
    ...listing,
    id: 'getProcesses',
    group: 'processes',
    summary: 'Lists the process managers, with their figures in the whole cluster',
    call: { method: 'processes.list' },
  },
} satisfies Readonly<Record<string, Operation>>
