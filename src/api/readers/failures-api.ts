// Failures of queries, handlers, processes and consumers on all nodes: items being retried, and parked items (see
// dead-letters.ts).
import type { AggregateKey } from '../../core/aggregate/command.ts'
import type { ReadOptions } from './queries-api.ts'

/** A parked event or command, with its aggregate and the reason and time of the failure. */
export interface DeadLetter {
  /** The identifier of the entry. */
  readonly entry: string
  /** The id of the event, or of the first event if a command produced several. Null for a command. */
  readonly event: string | null
  readonly aggregate: AggregateKey
  /** The event types, or the command type. */
  readonly what: string
  /** `held`: it waits behind an earlier entry of its aggregate. `retrying`: a retry was requested. */
  readonly state: 'failed' | 'refused' | 'held' | 'retrying'
  /** Null if attempts were not counted or there were none. @count */
  readonly attempts: number | null
  readonly message: string | null
  readonly stack: string | null
  /** ISO 8601. @format date-time */
  readonly time: string
  /** The names of the nodes that have the entry. Absent if it is cluster-wide or only one node was asked. */
  readonly nodes?: readonly string[]
}

/** The kind of reader that failed. */
export type FailureKind = 'query' | 'consumer' | 'handler' | 'process'

/** An item that is failing or parked. */
export interface Failure extends Omit<DeadLetter, 'state'> {
  /**
   * `failing`: the item is retried periodically, and blocks later items. `held`: it waits behind an earlier item of its
   * aggregate. For other states, see `DeadLetter`.
   */
  readonly state: DeadLetter['state'] | 'failing'
  /** The names of the affected nodes, since each has its own read models. Empty if the failure is cluster-wide. */
  readonly nodes: readonly string[]
  /** The number of blocked aggregates by type. Empty if only the item's own aggregate is blocked. @count */
  readonly behind: readonly { readonly type: string; readonly aggregates: number }[]
}

/** The failures of one query, handler, process manager or consumer. */
export interface FailuresOf {
  readonly kind: FailureKind
  readonly name: string
  /** The total number of failures. The list may be shorter. @count */
  readonly total: number
  /** Items being retried come first, then the oldest failures. */
  readonly failures: readonly Failure[]
}

/** The failures in the whole cluster. */
export interface FailureList {
  /** Only owners that have failures. */
  readonly owners: readonly FailuresOf[]
  /** The names of members that did not respond. Their failures may be missing. */
  readonly silent: readonly string[]
}

/** Selects an owner's failures: one by `entry`, those of an aggregate or instance by id, or all. */
export type FailureSelection = { readonly kind: FailureKind; readonly name: string } & (
  | { readonly of: string }
  | { readonly all: true }
)

/** The result of retrying, parking or dropping failures. */
export interface FailureOutcome {
  /** The number of items processed or redelivered. For a query, each node's items count. @count */
  readonly handled: number
  /** The number of items discarded. @count */
  readonly dropped: number
  /** The items that failed again immediately. */
  readonly failed: readonly Pick<Failure, 'entry' | 'aggregate' | 'message' | 'stack'>[]
  /** The names of the affected nodes. */
  readonly nodes: readonly string[]
  /** The names of members that did not respond. Their failures are unchanged. */
  readonly silent: readonly string[]
}

/** Lists and resolves failures. Any node acts for the whole cluster. */
export interface FailuresApi {
  /** `limit` applies per owner, and defaults to 100. */
  list(options?: ReadOptions & { readonly limit?: number }): Promise<FailureList>
  /** Retries at once on every affected node. Throws ENTITY_NOT_FOUND if no failure matches. */
  retry(selection: FailureSelection, options?: ReadOptions): Promise<FailureOutcome>
  /** Parks failing items regardless of `onError`, so that later items can proceed. Throws like `retry`. */
  park(selection: FailureSelection, options?: ReadOptions): Promise<FailureOutcome>
  /** Discards parked items permanently. Throws like `retry`. */
  drop(selection: FailureSelection, options?: ReadOptions): Promise<FailureOutcome>
}
