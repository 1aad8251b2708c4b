// All operations of the HTTP API, keyed by `METHOD /path`.

import type { NodeApi } from '../node-api.ts'
import { aggregateOperations } from './aggregate-operations.ts'
import { archiveOperations } from './archive-operations.ts'
import { clusterOperations } from './cluster-operations.ts'
import { consumerOperations, handlerOperations } from './consumer-operations.ts'
import { erasureOperations } from './erasure-operations.ts'
import { eventOperations } from './event-operations.ts'
import { failureOperations } from './failure-operations.ts'
import { leftBehindOperations } from './left-behind-operations.ts'
import { messageOperations } from './message-operations.ts'
import { nodeOperations } from './node-operations.ts'
import { argumentsOf, type Call, type MemberMethod, type Operation } from './operation.ts'
import { processOperations } from './process-operations.ts'
import { projectionOperations } from './projection-operations.ts'
import { queryOperations } from './query-operations.ts'
import { reactionListOperations } from './reaction-list-operations.ts'
import { storyOperations } from './story-operations.ts'
import { ticketOperations } from './ticket-operations.ts'
import { tokenOperations } from './token-operations.ts'
import { userOperations } from './user-operations.ts'
import { watchOperations } from './watch-operations.ts'

const all = {
  ...aggregateOperations,
  ...queryOperations,
  ...watchOperations,
  ...reactionListOperations,
  ...handlerOperations,
  ...processOperations,
  ...leftBehindOperations,
  ...consumerOperations,
  ...projectionOperations,
  ...failureOperations,
  ...storyOperations,
  ...eventOperations,
  ...messageOperations,
  ...clusterOperations,
  ...erasureOperations,
  ...nodeOperations,
  ...archiveOperations,
  ...tokenOperations,
  ...ticketOperations,
  ...userOperations,
}

export const operations: Readonly<Record<string, Operation>> = all

/**
 * For each method that any member answers: its operation, its argument count before the options, and whether it is
 * read-only.
 */
export const memberCalls: ReadonlyMap<
  MemberMethod,
  {
    readonly operation: Operation
    readonly call: Call
    readonly count: number
    readonly isRead: boolean
  }
> = new Map(
  Object.entries(operations).flatMap(([route, operation]) => {
    const { call } = operation
    if (call?.anyMember !== true) return []
    const isRead = route.startsWith('GET ') || operation.right === 'query'
    return [[call.method, { operation, call, count: argumentsOf(route, operation), isRead }]]
  }),
)

type CalledMethod = {
  [Route in keyof typeof all]: (typeof all)[Route] extends {
    readonly call: { readonly method: infer Name }
  }
    ? Name
    : never
}[keyof typeof all]

/** The request-response methods of a node. A client derives them from the `call` of each operation. */
export type CalledApi = Pick<
  NodeApi,
  | Extract<CalledMethod, keyof NodeApi>
  | 'queryJson'
  | 'queries'
  | 'handlers'
  | 'processes'
  | 'failures'
  | 'leftBehind'
  | 'consumers'
  | 'projections'
  | 'tokens'
  | 'archive'
>
