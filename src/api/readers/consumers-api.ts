// The API of named consumers: external clients that share the processing of events. The library, HTTP and the CLI all
// use it.

import type { EventEnvelope } from '../../core/events/event.ts'
import type { EventFilter } from '../../core/events/event-filter.ts'
import type { LastError } from '../../plugin/error-text.ts'
import type { ConsumerDefinition } from '../../readers/consumer/consumer.ts'
import type { ParkedEvent } from '../../readers/dead-letters/parked-events.ts'
import type { Moment } from '../../time/moment.ts'
import type { ParkedSelection, ReadOptions } from './queries-api.ts'

export type { ConsumerDefinition, ProjectionSettings } from '../../readers/consumer/consumer.ts'
export type { ParkedEvent } from '../../readers/dead-letters/parked-events.ts'
export type { HandlerContext } from '../../readers/handler/define-handler.ts'

/** The settings of a consumer, fixed when it is created. */
export interface NewConsumer {
  /** The starting position: `start`, `now` (default), a position token, or a time. */
  readonly from?: 'start' | 'now' | (string & {}) | Exclude<Moment, string>
  /** Selects the events. Defaults to all events. */
  readonly filter?: EventFilter
  /**
   * `cluster` delivers events in global order, to one client at a time. If omitted, each partition is ordered, and
   * clients share the partitions.
   */
  readonly order?: 'cluster'
  /** An event is parked after this many failures. Defaults to 10, which takes almost a minute. */
  readonly maxAttempts?: number
}

/** The cluster-wide status of a consumer. */
export interface ConsumerStatus extends ConsumerDefinition {
  /** `retrying` means that an event failed and is being retried. See `lastError`. */
  readonly state: 'running' | 'retrying'
  /** Set while the cluster waits for `resume` after a restore or a recovery. The consumer then gets no events. */
  readonly pausedBy?: 'restore'
  /** The number of unprocessed entries, counted from the first event that matches the filter. @count */
  readonly lag: number
  /** The age of the oldest unprocessed event, in the partition with the most lag. */
  readonly lagSeconds: number
  /**
   * The checkpoint as a position token, usable as `from` of another consumer. Absent until every leader has reported.
   */
  readonly token?: string
  /** The number of partitions that are leased to a client. @count */
  readonly leased: number
  /** The number of events that were parked after repeated failures. @count */
  readonly parked: number
  /** Seconds since a client last pulled events, as far as the current leaders know. @count */
  readonly silentSeconds: number
  /** Partitions whose leader has not reported the consumer's progress. @count */
  readonly unknown: readonly number[]
  readonly lastError: LastError | null
}

/** The result of a pull: events in order, and their lease. */
export interface PulledEvents {
  /** The id of the lease, or null if there were no events. */
  readonly lease: string | null
  /** How long the events are reserved for this client. 0 without a lease. @count */
  readonly leaseMs: number
  /** The delivery attempt of the first event, starting at 1, as far as the cluster remembers. @count */
  readonly attempt: number
  /** The events in order. They belong to one partition, unless the consumer has an `order`. */
  readonly events: readonly EventEnvelope[]
}

export interface ConsumerPullOptions extends ReadOptions {
  /**
   * The maximum number of events. Defaults to 100. The events of one command are never split, even if they exceed it.
   */
  readonly max?: number
  /** How long the events are reserved for this client. Defaults to 30,000. */
  readonly leaseMs?: number
}

/** Options of `consume`. */
export interface ConsumeOptions {
  /** Stops consuming. Running calls finish, and events that were not started are released. */
  readonly signal?: AbortSignal
  /** Creates the consumer if it does not exist. If omitted, a missing consumer is an error. */
  readonly create?: NewConsumer
  /** The number of partitions processed concurrently. Defaults to 1. */
  readonly concurrency?: number
  /** The number of events per pull. Defaults to 100. */
  readonly max?: number
  /** The time limit for one call of the function. A slower call counts as failed. Defaults to 30,000. */
  readonly timeoutMs?: number
  /** Called when the function throws or the cluster is unreachable. The work is then retried. */
  readonly onError?: (error: unknown, event: EventEnvelope | null) => void
}

/** Selects parked events by event id or aggregate id, or selects all. */
export type ParkedEventSelection = ParkedSelection

/** Parked events (dead letters) of a named consumer or handler. Any node answers for the whole cluster. */
export interface ParkedEventsApi {
  /**
   * Lists parked events, oldest first. Later events of their aggregates are held back. Throws ENTITY_NOT_FOUND or
   * UNAVAILABLE.
   */
  parked(name: string, options?: ReadOptions): Promise<readonly ParkedEvent[]>
  /**
   * Redelivers parked events, followed by the events held back behind them. Throws ENTITY_NOT_FOUND if the selection is
   * not parked.
   */
  retryParked(
    name: string,
    selection: ParkedEventSelection,
    options?: ReadOptions,
  ): Promise<ParkedEventOutcome>
  /** Discards parked events permanently, and delivers the events held back behind them. Throws like `retryParked`. */
  dropParked(
    name: string,
    selection: ParkedEventSelection,
    options?: ReadOptions,
  ): Promise<ParkedEventOutcome>
}

/** Named consumers. Any node answers for the whole cluster. */
export interface ConsumersApi extends ParkedEventsApi {
  /** Sorted by name. */
  list(options?: ReadOptions): Promise<readonly ConsumerStatus[]>
  /**
   * Creates a consumer. An existing consumer is unchanged, and must have the same definition. Its `from` may differ if
   * it was reset, or if only it has a position token. Throws INVALID_ARGUMENT that names the differing or invalid setting.
   */
  create(name: string, consumer?: NewConsumer, options?: ReadOptions): Promise<ConsumerStatus>
  /**
   * With `from`, restarts the consumer at that position and discards its parked events. Without `from`, the consumer
   * continues from its checkpoint with the new `filter`. With `backfill`, it first receives earlier events that it has
   * not had: those of the listed types, or all that match the filter.
   * Throws ENTITY_NOT_FOUND, UNAVAILABLE or INVALID_ARGUMENT, the last also if it is to continue while it has parked
   * events.
   */
  reset(
    name: string,
    change: Pick<NewConsumer, 'from' | 'filter'> & { readonly backfill?: true | readonly string[] },
    options?: ReadOptions,
  ): Promise<ConsumerStatus>
  /**
   * Lets a projection that waits without its checkpoint start from the first event, so empty its tables first. Also ends the
   * warning about one that was removed and has returned with a checkpoint. Throws ENTITY_NOT_FOUND.
   */
  confirmRebuild(name: string, options?: ReadOptions): Promise<ConsumerStatus>
  /** Removes the consumer and its checkpoint. A projection's checkpoint stays in its own database. Throws ENTITY_NOT_FOUND. */
  remove(name: string, options?: ReadOptions): Promise<void>
  /**
   * Leases the next available events, or returns none after `timeoutMs` (default 10,000). Later events of the partition
   * are not delivered until these are done, so each aggregate is processed in order. Throws ENTITY_NOT_FOUND or
   * UNAVAILABLE.
   */
  pull(name: string, options?: ConsumerPullOptions): Promise<PulledEvents>
  /**
   * Acknowledges all events of the lease. With `through`, acknowledges up to that event id and renews the lease for the
   * rest. Resolves when a majority has stored the checkpoint. Throws LEASE_ENDED, in which case the events are
   * redelivered.
   */
  ack(name: string, lease: string, options?: ReadOptions & { readonly through?: string }): Promise<void>
  /**
   * Acknowledges the events before the id `event`, or none if it is omitted. With `error`, that event has failed: it is
   * redelivered after a delay, and parked after `maxAttempts`. Otherwise it is redelivered at once. Throws like `ack`.
   */
  nack(
    name: string,
    lease: string,
    options?: ReadOptions & { readonly event?: string; readonly error?: string },
  ): Promise<void>
  /** Renews the lease for `leaseMs` (default 30,000). Throws like `ack`. */
  extend(name: string, lease: string, options?: ReadOptions & { readonly leaseMs?: number }): Promise<void>
}

/** The result of retrying or dropping parked events. */
export interface ParkedEventOutcome {
  /** The number of events that were redelivered or discarded. @count */
  readonly handled: number
}
