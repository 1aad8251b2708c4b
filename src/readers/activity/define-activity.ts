// Defines and validates activities: handlers that call the outside world and return commands.

import type { AnyAggregate } from '../../core/aggregate/aggregate.ts'
import { checkDefinitionFields, type FieldNames } from '../../core/code/unknown-fields.ts'
import type { DomainEvent, EnvelopeOf } from '../../core/events/event.ts'
import type {
  AggregatesFilter,
  DeliveredType,
  EitherFilter,
  FilteredType,
  ReaderEvents,
} from '../../core/events/event-filter.ts'
import { withCheckedFilter } from '../../core/events/filter-types.ts'
import { type Duration, durationMs } from '../../core/text/delay.ts'
import { checkHandlerOptions, sharedFields } from '../handler/check-handler-options.ts'
import type { HandlerContext, HandlerDefinition, WithUuid } from '../handler/handler-types.ts'
import type { ReadContext } from '../handler/read-context.ts'
import type { OneOrMore, Send } from '../process/actions.ts'
import type { ProcessRejection } from '../process/define-process.ts'
import { invalidField } from '../reactions/check-options.ts'

/** The context that an activity receives with each call. */
export interface ActivityContext extends HandlerContext, ReadContext {
  /**
   * `<activity>:<event id>`, followed by `:page-2` and so on for later pages. It is the same for every attempt on every
   * node. After a restore, the same business event can get another key, so for money use `deriveUuid`.
   */
  readonly idempotencyKey: string
  /** Aborted when the call times out or the node has stopped. A leader change does not abort it. */
  readonly signal: AbortSignal
  /** The cursor that the previous page returned. It is undefined for the first page. */
  readonly cursor: string | undefined
  /**
   * Erases a subject permanently, and resolves when every member has confirmed that. Otherwise it throws UNAVAILABLE, so
   * that the call is retried. It also succeeds for a subject that is already erased or has no data.
   *
   * Every call receives it. It is optional only for tests that build a context themselves.
   */
  readonly forget?: (subject: string) => Promise<void>
}

/** The context as `defineActivity` passes it to your function: no member is missing. */
export type FullActivityContext = WithUuid<ActivityContext> & Required<Pick<ActivityContext, 'forget'>>

/** No command, one command or a list of commands. Create each with `send`. Each may be conditional, as in `[isDue && send(…)]`. */
// biome-ignore lint/suspicious/noConfusingVoidType: a function without a return statement returns void.
export type ActivityCommands = OneOrMore<Send> | void

/** One page of a fan-out. Its commands and its cursor are recorded together, and must fit into 1 MiB. */
export interface ActivityPage {
  readonly commands: Exclude<OneOrMore<Send>, undefined>
  /** If set, the activity is called again with this cursor, once the commands have outcomes. */
  readonly cursor?: string | null | undefined
}

/** What `handle` of an activity returns. */
export type ActivityResult = ActivityCommands | ActivityPage

/** Why an activity gave up on an event. Unless the code is `permanent`, the outcome of its calls is unknown. */
export interface GiveUpReason {
  /**
   * `expired`: `giveUpAfter` has passed. `exhausted`: all `attempts` have failed. `permanent`: `handle` threw a
   * `PermanentError`. `dropped`: an operator dropped the event.
   */
  readonly code: 'expired' | 'exhausted' | 'permanent' | 'dropped'
  /** The message of the last error with its causes, if this node knows one. */
  readonly message: string
  /** The cursor of the page that has no result. It is absent for the first page. */
  readonly cursor?: string
}

/** A handler that returns commands. At most one result is recorded per event, and each of its commands takes effect once or is rejected once. */
export interface ActivityDefinition<
  Event extends DomainEvent = DomainEvent,
  Context extends ActivityContext = ActivityContext,
> extends Pick<
    HandlerDefinition,
    'name' | 'formerly' | 'filter' | 'handlesRemoved' | 'rateLimit' | 'startFrom' | 'backfill' | 'timeoutMs'
  > {
  /** Distinguishes an activity from a handler. `defineActivity` sets it. */
  readonly kind: 'activity'
  /** The number of calls in flight on each node. The events of one aggregate are handled in order. Defaults to 10. */
  readonly concurrency?: number
  /**
   * No call starts later than this after the time of the event, such as `20h`. The result of `onGiveUp` is recorded
   * `timeoutMs` after that. Choose less than the time for which the provider remembers idempotency keys.
   */
  readonly giveUpAfter?: Duration
  /**
   * What happens when `handle` throws. `retry` (default) retries with backoff until the activity gives up.
   * `park` parks the event after some attempts. Either way, only later events of the same aggregate wait.
   */
  readonly onError?: 'retry' | 'park'
  /**
   * The number of failed attempts after which the activity gives up, which needs `onGiveUp`. By default there is no limit.
   * With `onError: 'park'`, the event is parked instead, by default after 10. A leader change can add attempts.
   */
  readonly attempts?: number
  /** Makes the call and returns its result. It is called at least once per event, unless the activity gives up first. */
  handle(event: EnvelopeOf<Event>, context: Context): ActivityResult | Promise<ActivityResult>
  /** Returns the commands to record in place of a result. If it throws, the event is parked. */
  onGiveUp?(event: EnvelopeOf<Event>, reason: GiveUpReason): ActivityCommands
  /**
   * Returns the commands to send when a command of the event's result is rejected. Without it, or if it throws, the
   * command goes on the list of refused commands. So do its own commands, if they are rejected.
   */
  rejected?(event: EnvelopeOf<Event>, rejection: ProcessRejection): ActivityCommands
}

/** Every activity is assignable to this type. */
export type AnyActivity = ActivityDefinition

/**
 * Validates the definition and returns it, typed. Export it from a file in `handlers/`, or pass it in the option
 * `handlers`. The event types are inferred as in `defineHandler`. Throws INVALID_ARGUMENT, which names the field.
 */
export function defineActivity<
  Definition extends AnyAggregate,
  Type extends FilteredType<Definition> = DeliveredType<Definition>,
  HandlesRemoved extends boolean = false,
>(
  definition: Omit<
    ActivityDefinition<ReaderEvents<Definition, Type, HandlesRemoved>, FullActivityContext>,
    'kind' | 'filter'
  > & {
    readonly filter: AggregatesFilter<Definition, Type>
    readonly handlesRemoved?: HandlesRemoved
  },
): ActivityDefinition<ReaderEvents<Definition, NoInfer<Type>, NoInfer<HandlesRemoved>>>
export function defineActivity<Event extends DomainEvent = DomainEvent>(
  definition: Omit<ActivityDefinition<Event, FullActivityContext>, 'kind'>,
): ActivityDefinition<Event>
// This overload allows nothing new. The compiler uses the last overload to explain a mistake.
export function defineActivity<
  Definition extends AnyAggregate,
  Type extends FilteredType<Definition> = DeliveredType<Definition>,
  HandlesRemoved extends boolean = false,
>(
  definition: Omit<
    ActivityDefinition<ReaderEvents<Definition, Type, HandlesRemoved>, FullActivityContext>,
    'kind' | 'filter'
  > & {
    readonly filter?: EitherFilter<Definition, Type>
    readonly handlesRemoved?: HandlesRemoved
  },
): ActivityDefinition<ReaderEvents<Definition, NoInfer<Type>, NoInfer<HandlesRemoved>>>
export function defineActivity(input: object): AnyActivity {
  if (typeof input !== 'object' || input === null)
    throw invalidField('activity', 'the definition', input, 'an object { name, handle, … }')
  const named = withCheckedFilter(input)
  // The prototype is kept, because a definition may be an instance of a class.
  const definition: object = Object.assign(Object.create(Object.getPrototypeOf(named)), named, {
    kind: 'activity',
  })
  checkActivity(definition)
  return definition
}

export const isActivity = (value: unknown): value is AnyActivity =>
  typeof value === 'object' && value !== null && 'kind' in value && value.kind === 'activity'

const activityFields: FieldNames<AnyActivity> = {
  ...sharedFields,
  kind: true,
  giveUpAfter: true,
  onGiveUp: true,
  rejected: true,
}

/** Throws INVALID_ARGUMENT, which names the field. */
export function checkActivity(value: object): asserts value is AnyActivity {
  const fields = value as Readonly<Record<string, unknown>>
  const { version, onError, giveUpAfter, onGiveUp, backfill, startFrom } = fields
  const refuse = (field: string, allowed: string): never => {
    throw invalidField('activity', field, fields[field], allowed)
  }
  if (version !== undefined)
    refuse('version', 'none, because a new version would skip the events that have no result yet')
  if (onError !== undefined && onError !== 'retry' && onError !== 'park')
    refuse(
      'onError',
      'retry, park. Every event needs a result, so use giveUpAfter or attempts to stop retrying',
    )
  checkHandlerOptions('activity', fields)
  checkDefinitionFields(`activity ${String(fields['name'])}`, value, activityFields)
  for (const field of ['onGiveUp', 'rejected'])
    if (fields[field] !== undefined && typeof fields[field] !== 'function')
      refuse(field, 'a function that returns commands')
  if (giveUpAfter === undefined) return
  if (!(durationMs(giveUpAfter) > 0)) refuse('giveUpAfter', "a duration such as '90s', '15m' or '20h'")
  if (onGiveUp === undefined)
    refuse(
      'onGiveUp',
      'a function (event, reason), which giveUpAfter needs to record that the outcome is unknown',
    )
  const why = 'with giveUpAfter, which would give up on old events at once'
  if (backfill !== undefined) refuse('backfill', `none ${why}`)
  if (startFrom === 'beginning') refuse('startFrom', `only 'now' ${why}`)
}
