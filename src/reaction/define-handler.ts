// Handlers: side effects of events, once per cluster. What a handler file may export, checked; and both forms as one.
import type { AnyAggregate } from '../core/aggregate.ts'
import type { EventOf } from '../core/aggregate-types.ts'
import type { DomainEvent, EnvelopeOf } from '../core/event.ts'
import {
  type AggregatesFilter,
  type EitherFilter,
  type FilteredEvents,
  type FilteredType,
  withNamedFilter,
} from '../core/event-filter.ts'
import {
  checkAttempts,
  checkBackfill,
  checkFilter,
  checkFormerly,
  checkReactionName,
  checkStartFrom,
  type EventFilter,
  invalidField,
} from './filter.ts'

/** What a handler knows of a call beside the event. */
export interface HandlerContext {
  /**
   * `<handler>:<event id>`: the same for every attempt, after every restart and on every node. Pass it as the `Idempotency-Key` of an API,
   * or store it in a unique column. Many APIs forget a key after 24 hours, and a retry can come later than that: before you charge
   * money, also look for an earlier charge (see "Late retries can charge twice" in docs/reactions.md).
   */
  readonly idempotencyKey: string
  /** Aborted when the time is up, the node stops, or another node leads the partition now. */
  readonly signal: AbortSignal
  /** 1 for the first attempt of this node. */
  readonly attempt: number
}

/** The short form of a handler; also what `handle` of the full form is. */
export type HandlerFunction<Event extends DomainEvent = DomainEvent> = {
  // A method: one that is for certain events can be given where one for any events is asked for.
  /** Awaited; what it throws is a failure. */
  call(event: EnvelopeOf<Event>, context: HandlerContext): void | Promise<void>
}['call']

/** A side effect of events, once per cluster. */
export interface HandlerDefinition<Event extends DomainEvent = DomainEvent> {
  /** Names the handler's place in the log: another name is another handler, which starts anew, unless it says `formerly`. */
  readonly name: string
  /** The name that it had first, after it got another one: its place, its parked events and its idempotency keys stay its own. */
  readonly formerly?: string
  /** Another version starts anew, too, as `startFrom` says, and its idempotency keys stay the same. 1 when left out. */
  readonly version?: number
  readonly filter?: EventFilter
  /**
   * Called for each event, in the order of its partition, one at a time per partition; events of different partitions at
   * the same time. At least once: again after a crash or a change of leadership between the call and the checkpoint.
   */
  readonly handle: HandlerFunction<Event>
  /**
   * When `handle` throws: `retry` (default) with backoff, for ever, while the partition's later events wait; `park` puts the event aside
   * after some attempts, and holds back what comes later in its aggregate, until somebody has it handled again (`glyn-node handlers`),
   * while others go on; `skip` gives it up after some attempts, with an error in the log; `stop` at once on this partition, until its
   * leader starts again or another node leads.
   */
  readonly onError?: 'retry' | 'park' | 'skip' | 'stop'
  /** Before an event is parked, 10 when left out, which takes most of a minute; or skipped, 5 when left out. */
  readonly attempts?: number
  /** For a handler that has never run on a partition: `now` (default) passes over what has happened before. */
  readonly startFrom?: 'now' | 'beginning'
  /**
   * Gives it what it has missed, once and in order, before it goes on: all that `filter` lets pass (`true`), or events of these types, which it
   * wants since later. What it was given already does not come again.
   */
  readonly backfill?: true | readonly string[]
  /** Of one call; a call that takes longer has failed. Default 30 000. */
  readonly timeoutMs?: number
}

/** Any handler of the full form: every definition can be given where this is asked for. */
export type AnyHandler = HandlerDefinition
/** Any handler of the function form. */
export type AnyHandlerFunction = HandlerFunction

/** A handler of either form, with everything decided. `formerly`: its name of now where it never had another one. */
export type NormalHandler = Required<Omit<AnyHandler, 'filter'>> & { readonly filter: EventFilter }

/**
 * Checks the definition and returns it, typed. With `filter: { aggregates: [member], eventTypes: ['Joined'] }` the events have the types of
 * these. With names in the filter, the type argument or the parameter of `handle` says what they are. Throws INVALID_ARGUMENT that names the
 * field.
 */
export function defineHandler<
  Definition extends AnyAggregate,
  Type extends FilteredType<Definition> = EventOf<Definition>['type'],
>(
  definition: Omit<HandlerDefinition<FilteredEvents<Definition, Type>>, 'filter'> & {
    readonly filter: AggregatesFilter<Definition, Type>
  },
): HandlerDefinition<FilteredEvents<Definition, NoInfer<Type>>>
export function defineHandler<Event extends DomainEvent = DomainEvent>(
  definition: HandlerDefinition<Event>,
): HandlerDefinition<Event>
// Allows no more than the others. The compiler explains a mistake with the last one.
export function defineHandler<
  Definition extends AnyAggregate,
  Type extends FilteredType<Definition> = EventOf<Definition>['type'],
>(
  definition: Omit<HandlerDefinition<FilteredEvents<Definition, Type>>, 'filter'> & {
    readonly filter?: EitherFilter<Definition, Type>
  },
): HandlerDefinition<FilteredEvents<Definition, NoInfer<Type>>>
export function defineHandler(given: object): AnyHandler {
  const definition = withNamedFilter(given)
  checkHandler(definition)
  return definition
}

/** Throws INVALID_ARGUMENT for what is no handler. `name` is for the function form, whose own name counts without it. */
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
