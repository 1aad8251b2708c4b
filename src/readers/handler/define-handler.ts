// Defines and validates handlers, which run side effects of events once per cluster. Both forms of a handler are
// normalised to one.
import type { AnyAggregate } from '../../core/aggregate.ts'
import type { DomainEvent, EnvelopeOf } from '../../core/event.ts'
import {
  type AggregatesFilter,
  type DeliveredType,
  type EitherFilter,
  type FilteredType,
  type ReaderEvents,
  withNamedFilter,
} from '../../core/event-filter.ts'
import {
  checkAttempts,
  checkBackfill,
  checkFilter,
  checkFormerly,
  checkReactionName,
  checkStartFrom,
  type EventFilter,
  invalidField,
} from '../reactions/check-options.ts'

/** The context that a handler receives with each event. */
export interface HandlerContext {
  /**
   * `<handler>:<event id>`: the same for every attempt, after every restart and on every node. Pass it as the `Idempotency-Key` of an API,
   * or store it in a unique column. Many APIs forget a key after 24 hours, and a retry can come later than that: before you charge
   * money, also look for an earlier charge (see "Late retries can charge twice" in docs/reactions.md).
   */
  readonly idempotencyKey: string
  /** Aborted when the call times out, the node stops or another node becomes the partition's leader. */
  readonly signal: AbortSignal
  /** The attempt number on this node, starting at 1. */
  readonly attempt: number
}

/** The short form of a handler, and the type of `handle` in the full form. */
export type HandlerFunction<Event extends DomainEvent = DomainEvent> = {
  // Method parameters are bivariant, so a handler for specific events is assignable to one for any event.
  /** The result is awaited. A thrown error counts as a failure. */
  call(event: EnvelopeOf<Event>, context: HandlerContext): void | Promise<void>
}['call']

/** A handler, which runs a side effect of events once per cluster. */
export interface HandlerDefinition<Event extends DomainEvent = DomainEvent> {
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
  readonly handle: HandlerFunction<Event>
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

/** A handler of the full form. Every definition is assignable to this type. */
export type AnyHandler = HandlerDefinition
/** Any handler of the function form. */
export type AnyHandlerFunction = HandlerFunction

/** A handler of either form with all defaults applied. `formerly` equals `name` if it was never renamed. */
export type NormalHandler = Required<Omit<AnyHandler, 'filter'>> & { readonly filter: EventFilter }

/**
 * Validates the definition and returns it, typed. With `filter: { aggregates: [member], eventTypes: ['Joined'] }` the
 * event types are inferred. With names in the filter, they come from the type argument or the parameter of `handle`.
 * Throws INVALID_ARGUMENT, which names the field.
 */
export function defineHandler<
  Definition extends AnyAggregate,
  Type extends FilteredType<Definition> = DeliveredType<Definition>,
  HandlesRemoved extends boolean = false,
>(
  definition: Omit<HandlerDefinition<ReaderEvents<Definition, Type, HandlesRemoved>>, 'filter'> & {
    readonly filter: AggregatesFilter<Definition, Type>
    readonly handlesRemoved?: HandlesRemoved
  },
): HandlerDefinition<ReaderEvents<Definition, NoInfer<Type>, NoInfer<HandlesRemoved>>>
export function defineHandler<Event extends DomainEvent = DomainEvent>(
  definition: HandlerDefinition<Event>,
): HandlerDefinition<Event>
// This overload allows nothing new. The compiler uses the last overload to explain a mistake.
export function defineHandler<
  Definition extends AnyAggregate,
  Type extends FilteredType<Definition> = DeliveredType<Definition>,
  HandlesRemoved extends boolean = false,
>(
  definition: Omit<HandlerDefinition<ReaderEvents<Definition, Type, HandlesRemoved>>, 'filter'> & {
    readonly filter?: EitherFilter<Definition, Type>
    readonly handlesRemoved?: HandlesRemoved
  },
): HandlerDefinition<ReaderEvents<Definition, NoInfer<Type>, NoInfer<HandlesRemoved>>>
export function defineHandler(input: object): AnyHandler {
  const definition = withNamedFilter(input)
  checkHandler(definition)
  return definition
}

/**
 * Throws INVALID_ARGUMENT if the value is not a handler. For the function form, `name` overrides the function's own
 * name.
 */
export function normalizeHandler(value: unknown, name?: string): NormalHandler {
  if (typeof value === 'function') {
    const own = name ?? value.name
    checkReactionName('handler', own)
    return normal({ name: own, handle: value as AnyHandlerFunction })
  }
  checkHandler(value)
  return normal(value)
}

const normal = ({
  name,
  formerly = name,
  version = 1,
  handle,
  filter = {},
  onError = 'retry',
  attempts = onError === 'skip' ? 5 : 10,
  startFrom = 'now',
  backfill = [],
  timeoutMs = timeoutMsDefault,
  handlesRemoved = false,
}: AnyHandler): NormalHandler => ({
  name,
  formerly,
  version,
  handle,
  filter,
  onError,
  attempts,
  startFrom,
  backfill,
  timeoutMs,
  handlesRemoved,
})

const timeoutMsDefault = 30_000

function checkHandler(value: unknown): asserts value is AnyHandler {
  if (typeof value !== 'object' || value === null) {
    const allowed = 'an object { name, handle, … } or a function (event, { idempotencyKey }) => …'
    throw invalidField('handler', 'the definition', value, allowed)
  }
  const { name, formerly, version, filter, handle, onError, attempts, startFrom, backfill, timeoutMs } =
    value as Record<string, unknown>
  checkReactionName('handler', name)
  if (version !== undefined && !(Number.isSafeInteger(version) && (version as number) > 0))
    throw invalidField('handler', 'version', version, 'a positive whole number')
  checkFormerly('handler', formerly, name)
  checkFilter('handler', filter)
  const { handlesRemoved } = value as Record<string, unknown>
  if (handlesRemoved !== undefined && typeof handlesRemoved !== 'boolean')
    throw invalidField('handler', 'handlesRemoved', handlesRemoved, 'true or false')
  checkStartFrom('handler', startFrom)
  checkBackfill('handler', backfill)
  if (typeof handle !== 'function')
    throw invalidField('handler', 'handle', handle, 'a function (event, context)')
  if (onError !== undefined && !['retry', 'park', 'skip', 'stop'].includes(onError as string))
    throw invalidField('handler', 'onError', onError, 'retry, park, skip, stop')
  checkAttempts(
    'handler',
    attempts,
    onError === 'park' || onError === 'skip' ? null : "onError: 'park' or 'skip'",
  )
  if (timeoutMs !== undefined && !(Number.isSafeInteger(timeoutMs) && (timeoutMs as number) > 0))
    throw invalidField('handler', 'timeoutMs', timeoutMs, 'a positive whole number')
}
