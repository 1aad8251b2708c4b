// Defines and validates process managers, which keep state per correlation id, receive events and send commands.

import type { StandardSchemaV1 } from '@standard-schema/spec'
import type { AnyAggregate } from '../../core/aggregate/aggregate.ts'
import type { AggregateKey, Command } from '../../core/aggregate/command.ts'
import { checkSynchronous } from '../../core/code/check-definition.ts'
import { checkDefinitionFields, type FieldNames } from '../../core/code/unknown-fields.ts'
import type { DomainEvent, EnvelopeOf } from '../../core/events/event.ts'
import type {
  AggregatesFilter,
  DeliveredType,
  EitherFilter,
  FilteredType,
  ProcessEvents,
} from '../../core/events/event-filter.ts'
import { withCheckedFilter } from '../../core/events/filter-types.ts'
import { keepForAllowed } from '../../core/history/retention.ts'
import type { JsonForm, UnlessJson } from '../../core/json/json-form.ts'
import { type Duration, durationMs } from '../../core/text/delay.ts'
import {
  checkAttempts,
  checkBackfill,
  checkFilter,
  checkFormerly,
  checkReaderName,
  checkStartFrom,
  type EventFilter,
  invalidField,
} from '../reactions/check-options.ts'
import type { Firing, OneOrMore, ProcessAction } from './actions.ts'
import { checkMigrations, type ProcessMigrations } from './define-migrations.ts'
import { checkStateSchema } from './state-schema.ts'

/** A command of the process that its aggregate refused. */
export interface ProcessRejection {
  readonly aggregate: AggregateKey
  readonly command: Command
  readonly code: string
  readonly message: string
  readonly details?: unknown
}

/**
 * The next state and the actions to take. Returning only actions keeps the state, and returning nothing changes
 * nothing.
 */
export type ProcessReaction<State> =
  | { readonly state?: State; readonly do?: OneOrMore<ProcessAction> }
  | OneOrMore<ProcessAction>
  // biome-ignore lint/suspicious/noConfusingVoidType: a case of `react` may end without a return.
  | void

/** A process manager, which keeps state per correlation id, receives events and sends commands. */
export interface ProcessDefinition<State, Event extends DomainEvent = DomainEvent> {
  /**
   * Identifies the process in stored data and command ids. A renamed process counts as a new one, unless it sets
   * `formerly`.
   */
  readonly name: string
  /**
   * The original name of a renamed process, which keeps its instances, timers and refused commands. All data stays
   * stored under this name, so never remove it.
   */
  readonly formerly?: string
  /**
   * The version of the state and the timers that this code expects. Defaults to 1. Raise it, and add a migration, when
   * running instances would no longer fit. Once a version is active in the cluster, earlier ones no longer run.
   */
  readonly version?: number
  /**
   * Brings stored instances to `version`: one entry per version, oldest first. An instance is migrated before this code
   * sees it. Delete an entry only when no instance needs it (`glyn-node processes`).
   */
  readonly migrations?: ProcessMigrations<NoInfer<State>>
  readonly filter?: EventFilter
  /**
   * By default, an instance receives causes before their effects. `partition` orders only the events of each partition,
   * and waits for no other one.
   */
  readonly order?: 'partition'
  /**
   * Declares that the process handles `glyn.Removed`, which it receives when an aggregate is deleted. This adds
   * the event to the inferred event types, and `glyn-node delete` no longer warns. It does not change which events pass
   * `filter`.
   */
  readonly handlesRemoved?: boolean
  /**
   * Returns the id of the event's instance, or null for none. It must be pure. Every correlated event adds a log entry.
   */
  correlate(event: EnvelopeOf<Event>): string | null
  /** The initial state of an instance. It must be JSON. A field that you add has this value in running instances too. */
  readonly emptyState: State
  /**
   * A schema of the state in its JSON form. It is checked before the code sees a stored state, and before a new state is
   * stored. Its output is ignored, so it cannot supply defaults.
   */
  readonly stateSchema?: StandardSchemaV1
  /**
   * Decides how to react, and must be pure. A changed state must be returned, or the step fails. Each event is delivered to its instance once, and once more for each timer
   * set with `again()`, whose name is then passed as `timer`, and whose scheduled date is in `firing`. Reading a
   * personal field of the event fails the step.
   */
  react(state: State, event: EnvelopeOf<Event>, timer?: string, firing?: Firing): ProcessReaction<State>
  /**
   * Whether this event restarts an ended instance with `emptyState`, for an entity that is recreated under its old id.
   * It must be pure. If omitted, an event that would begin another run is parked when it finds an ended one, and others are ignored.
   */
  restartOn?(event: EnvelopeOf<Event>): boolean
  /**
   * How long an instance's steps are retained after its end, such as `90d` or `forever`. Defaults to 30 days where old
   * events are compressed, which frees their disk space, and otherwise to `forever`. It cannot be combined with
   * `restartOn`.
   */
  readonly keepFor?: Duration
  /**
   * Reacts to the rejection of a command that this instance sent. It must be pure. If omitted, or if the instance has
   * ended, the command is listed by `glyn-node processes refused`. To type the commands and codes, declare the parameter
   * as `RejectionOf<typeof stock>`.
   */
  rejected?(state: State, rejection: ProcessRejection): ProcessReaction<State>
  /**
   * What an ended instance may ignore without a report. `rejections` are codes, which are then not listed as refused
   * commands. `events` are types that start instances, which are then not parked.
   */
  readonly harmlessAfterEnd?: {
    readonly rejections?: readonly string[]
    readonly events?: readonly string[]
  }
  /**
   * What happens when `react` or `correlate` throws. `park` (default) parks the event after some attempts, until an
   * operator retries it (`glyn-node processes`). Later inputs of its instance wait, or later events of its aggregate if
   * `correlate` threw. `retry` retries indefinitely. Other instances continue.
   */
  readonly onError?: 'park' | 'retry'
  /** The number of attempts before an event is parked. Defaults to 5. */
  readonly attempts?: number
  /** Where the process starts in a partition where it has never run. The default, `now`, skips earlier events. */
  readonly startFrom?: 'now' | 'beginning'
  /**
   * Delivers missed events once and in order before new ones: all that match `filter` (`true`), or those of the listed
   * types, which were added to the filter later. No instance receives an event twice, and ended instances stay ended.
   */
  readonly backfill?: true | readonly string[]
}

/** Any process manager. Every definition is assignable to this type. */
export type AnyProcess = ProcessDefinition<unknown>

/**
 * Refuses a state type that the stored state does not have. The compiler's message names the missing property, whose
 * type is the JSON form.
 */
type JsonState<State, Call> = UnlessJson<
  State,
  Call,
  {
    readonly 'the state is stored as JSON, so declare a Date or a class as the string or object that it becomes': JsonForm<State>
  }
>

/**
 * Validates the definition and returns it, typed. With `filter: { aggregates: [copy], eventTypes: ['Lent'] }` the event
 * types are inferred. With names in the filter, they come from the type arguments. Throws INVALID_ARGUMENT, which names
 * the field.
 */
export function defineProcess<
  State,
  Definition extends AnyAggregate,
  Type extends FilteredType<Definition> = DeliveredType<Definition>,
  HandlesRemoved extends boolean = false,
>(
  definition: Omit<ProcessDefinition<State, ProcessEvents<Definition, Type, HandlesRemoved>>, 'filter'> & {
    readonly filter: AggregatesFilter<Definition, Type>
    readonly handlesRemoved?: HandlesRemoved
  } & JsonState<State, HandlesRemoved>,
): ProcessDefinition<State, ProcessEvents<Definition, NoInfer<Type>, NoInfer<HandlesRemoved>>>
export function defineProcess<State, Event extends DomainEvent = DomainEvent, Call = unknown>(
  definition: ProcessDefinition<State, Event> & JsonState<State, Call>,
): ProcessDefinition<State, Event>
// This overload allows nothing new. The compiler uses the last overload to explain a mistake.
export function defineProcess<
  State,
  Definition extends AnyAggregate,
  Type extends FilteredType<Definition> = DeliveredType<Definition>,
  HandlesRemoved extends boolean = false,
>(
  definition: Omit<ProcessDefinition<State, ProcessEvents<Definition, Type, HandlesRemoved>>, 'filter'> & {
    readonly filter?: EitherFilter<Definition, Type>
    readonly handlesRemoved?: HandlesRemoved
  } & JsonState<State, HandlesRemoved>,
): ProcessDefinition<State, ProcessEvents<Definition, NoInfer<Type>, NoInfer<HandlesRemoved>>>
export function defineProcess(input: object): AnyProcess {
  const definition = withCheckedFilter(input)
  checkProcess(definition)
  return definition
}

const processFields: FieldNames<AnyProcess> = {
  name: true,
  formerly: true,
  version: true,
  migrations: true,
  stateSchema: true,
  filter: true,
  order: true,
  handlesRemoved: true,
  correlate: true,
  emptyState: true,
  react: true,
  restartOn: true,
  keepFor: true,
  rejected: true,
  harmlessAfterEnd: true,
  onError: true,
  attempts: true,
  startFrom: true,
  backfill: true,
}

/** Throws INVALID_ARGUMENT unless `value` has the form of a process. */
export function checkProcess(value: unknown): asserts value is AnyProcess {
  const complain = (field: string, found: unknown, allowed: string): never => {
    throw invalidField('process', field, found, allowed)
  }
  if (typeof value !== 'object' || value === null)
    return complain('the definition', value, 'an object { name, correlate, emptyState, react, … }')
  const {
    name,
    formerly,
    filter,
    order,
    handlesRemoved,
    correlate,
    react,
    restartOn,
    keepFor,
    rejected,
    harmlessAfterEnd,
    startFrom,
    backfill,
    onError,
    attempts,
  } = value as Record<string, unknown>
  checkReaderName('process', name)
  checkDefinitionFields(`process ${name}`, value, processFields)
  checkFormerly('process', formerly, name)
  checkFilter('process', filter)
  if (order !== undefined && order !== 'partition')
    complain('order', order, "'partition', or none for the causal order")
  if (handlesRemoved !== undefined && typeof handlesRemoved !== 'boolean')
    complain('handlesRemoved', handlesRemoved, 'true or false')
  checkStartFrom('process', startFrom)
  checkBackfill('process', backfill)
  if (onError !== undefined && onError !== 'park' && onError !== 'retry')
    complain('onError', onError, 'park, retry')
  checkAttempts('process', attempts, onError === 'retry' ? "onError: 'park'" : null)
  checkSynchronous({ correlate, react, restartOn, rejected }, complain)
  if (typeof correlate !== 'function')
    complain('correlate', correlate, 'a function (event) => string or null')
  if (!('emptyState' in value)) complain('emptyState', undefined, 'the state before any event')
  checkStateSchema(value as Record<string, unknown>, complain)
  checkMigrations(value as Record<string, unknown>, complain)
  if (typeof react !== 'function') complain('react', react, 'a function (state, event) => { state?, do? }')
  if (restartOn !== undefined && typeof restartOn !== 'function')
    complain('restartOn', restartOn, 'a function (event) => true or false')
  if (keepFor !== undefined && keepFor !== 'forever') {
    if (Number.isNaN(durationMs(keepFor))) complain('keepFor', keepFor, `${keepForAllowed}, or "forever"`)
    if (restartOn !== undefined)
      complain(
        'keepFor',
        keepFor,
        'none together with restartOn, because an instance that can restart must be kept',
      )
  }
  if (rejected !== undefined && typeof rejected !== 'function')
    complain('rejected', rejected, 'a function (state, rejection) => { state?, do? }')
  if (harmlessAfterEnd !== undefined && !isHarmlessAfterEnd(harmlessAfterEnd))
    complain('harmlessAfterEnd', harmlessAfterEnd, '{ rejections?: [codes], events?: [event types] }')
}

export function toProcess(value: unknown): AnyProcess {
  checkProcess(value)
  return value
}

function isHarmlessAfterEnd(value: unknown): boolean {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return false
  const { rejections = [], events = [], ...unknown } = value as Record<string, unknown>
  const isList = (list: unknown): boolean => Array.isArray(list) && list.every(one => typeof one === 'string')
  return isList(rejections) && isList(events) && Object.keys(unknown).length === 0
}
