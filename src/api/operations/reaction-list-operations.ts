// The HTTP routes that list handlers and process managers with their figures in the whole cluster.
import { type Operation, timeoutMs } from './operation.ts'

const listing = {
  right: 'status',
  description:
    'The fields are those of `reactions` in `GET /v1/cluster`, combined for all members. Counts and rates are sums, `lagSeconds` and `busyShare` are the highest, and `state` is the worst.',
  parameters: [timeoutMs],
  answers: { 200: { json: 'ReactionTotals' } },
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
