// The public types of a handler's definition and context. Activities share most of them.
import type { DomainEvent, EnvelopeOf } from '../../core/events/event.ts'
import type { EventFilter } from '../../core/events/event-filter.ts'
import type { RateLimit } from './call-limits.ts'
import type { ReadContext } from './read-context.ts'

/** The context that a handler receives with each event. */
export interface HandlerContext {
  /**
   * `<handler>:<event id>`: the same for every attempt, after every restart and on every node. It contains the aggregate id,
   * so it can be too long for an API, or have characters that no HTTP header can hold. Send `idempotencyUuid` instead.
   */
  readonly idempotencyKey: string
  /**
   * The idempotency key in UUID form. Pass it as the `Idempotency-Key` of an API, or store it in a unique column. It is the same for
   * every attempt, also after a restore, and differs between unrelated clusters. For money, use `deriveUuid`, and see "Late retries
   * can charge twice" in docs/build/handlers.md.
   *
   * Every call receives it. It is optional only for tests that build a context themselves; see {@link WithUuid}.
   */
  readonly idempotencyUuid?: string
  /** Aborted when the call times out, the node stops or another node becomes the partition's leader. */
  readonly signal: AbortSignal
  /** The attempt number on this node, starting at 1. */
  readonly attempt: number
}

/** A context as `defineHandler`, `defineActivity` and `consume` pass it to your function: `idempotencyUuid` is always set. */
export type WithUuid<Context extends HandlerContext> = Context & { readonly idempotencyUuid: string }

/** The context of a handler that runs in a node. Unlike a consumer, it can read aggregates and queries. */
export interface NodeHandlerContext extends HandlerContext, ReadContext {}

/** The short form of a handler, and the type of `handle` in the full form. */
export type HandlerFunction<
  Event extends DomainEvent = DomainEvent,
  Context extends HandlerContext = HandlerContext,
> = {
  // Method parameters are bivariant, so a handler for specific events is assignable to one for any event.
  /** The result is awaited. A thrown error counts as a failure. */
  call(event: EnvelopeOf<Event>, context: Context): void | Promise<void>
}['call']

/** A handler, which runs a side effect of events once per cluster. */
export interface HandlerDefinition<
  Event extends DomainEvent = DomainEvent,
  Context extends HandlerContext = HandlerContext,
> {
  /** Identifies the handler's checkpoint. A renamed handler counts as a new one, unless it sets `formerly`. */
  readonly name: string
  /** The original name of a renamed handler. It keeps its checkpoint, parked events and idempotency keys. */
  readonly formerly?: string
  /** A new version starts again according to `startFrom`, with the same idempotency keys. Defaults to 1. */
  readonly version?: number
  readonly filter?: EventFilter
  /**
   * Declares that the handler handles `glyn.Removed`, which it receives when an aggregate is deleted. This adds
   * the event to the inferred event types, and `glyn-node delete` no longer warns. It does not change which events pass
   * `filter`.
   */
  readonly handlesRemoved?: boolean
  /**
   * Called for each event in partition order, one at a time per partition. Partitions run concurrently. Delivery is at
   * least once: a crash or leader change before the checkpoint repeats the call.
   */
  readonly handle: HandlerFunction<Event, Context>
  /**
   * The number of calls in flight on each node. If set, only the events of one aggregate are handled in order, and a
   * slow or failing call delays only those.
   */
  readonly concurrency?: number
  /**
   * Limits the calls in the whole cluster, including retries: `100/s`, `600/m` or `50/h`. Each node that leads
   * partitions gets an equal share, and spreads its calls evenly.
   */
  readonly rateLimit?: RateLimit
  /**
   * What happens when `handle` throws:
   * - `retry` (default) retries indefinitely with backoff, while the partition's later events wait.
   * - `park` parks the event after some attempts and holds back its aggregate's later events, until an operator retries
   *   it (`glyn-node handlers`). Other aggregates continue.
   * - `skip` logs an error and skips the event after some attempts.
   * - `stop` stops the handler on this partition at once, until the leader restarts or changes.
   */
  readonly onError?: 'retry' | 'park' | 'skip' | 'stop'
  /**
   * The number of attempts before an event is parked or skipped. Defaults to 10 for `park`, which takes almost a
   * minute, and 5 for `skip`.
   */
  readonly attempts?: number
  /** Where the handler starts in a partition where it has never run. The default, `now`, skips earlier events. */
  readonly startFrom?: 'now' | 'beginning'
  /**
   * Delivers missed events once and in order before new ones: all that match `filter` (`true`), or those of the listed
   * types, which were added to the filter later. Events that were already delivered are not repeated.
   */
  readonly backfill?: true | readonly string[]
  /** A call that takes longer counts as failed. Defaults to 30,000. */
  readonly timeoutMs?: number
}
