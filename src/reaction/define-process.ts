// Process managers: state per correlation, events in, commands out. The public form, checked.
import type { AnyAggregate } from '../core/aggregate.ts'
import type { EventOf } from '../core/aggregate-types.ts'
import { checkSynchronous } from '../core/check-definition.ts'
import type { AggregateKey, Command } from '../core/command.ts'
import { durationMs } from '../core/delay.ts'
import type { DomainEvent, EnvelopeOf } from '../core/event.ts'
import {
  type AggregatesFilter,
  type EitherFilter,
  type FilteredEvents,
  type FilteredType,
  withNamedFilter,
} from '../core/event-filter.ts'
import { keepForAllowed } from '../core/retention.ts'
import type { ProcessAction } from './actions.ts'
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

/** A command of the process that its aggregate refused. */
export interface ProcessRejection {
  readonly aggregate: AggregateKey
  readonly command: Command
  readonly code: string
  readonly message: string
  readonly details?: unknown
}

/** The next state and what to do; a list alone leaves the state as it is, nothing at all changes nothing. */
export type ProcessReaction<State> =
  | { readonly state?: State; readonly do?: readonly ProcessAction[] }
  | readonly ProcessAction[]
  | undefined
  // biome-ignore lint/suspicious/noConfusingVoidType: a case of `react` may end without a return.
  | void

/** A process: a state per correlation, events in, commands out. */
export interface ProcessDefinition<State, Event extends DomainEvent = DomainEvent> {
  /** Names the process in what is stored and in the ids of its commands: another name is another process, unless it says `formerly`. */
  readonly name: string
  /**
   * The name that it had first, after it got another one: its instances, timers and refused commands stay its own. All that is stored goes
   * on under this one, so it stays here for good.
   */
  readonly formerly?: string
  readonly filter?: EventFilter
  /** The instance that an event belongs to; null for none. Pure. Every event that has one is an entry in the log. */
  correlate(event: EnvelopeOf<Event>): string | null
  /** JSON. */
  readonly emptyState: State
  /**
   * Decides. Pure: the same state and event, the same reaction. Each event is given to its instance once, and once more for each timer that was set
   * with `again()`: then `timer` names it.
   */
  react(state: State, event: EnvelopeOf<Event>, timer?: string): ProcessReaction<State>
  /**
   * Whether this event starts an instance again that has ended, with `emptyState`: for an entity that is deleted and made anew
   * under its old id. Pure. Without it, an instance that has ended is told nothing more.
   */
  restartOn?(event: EnvelopeOf<Event>): boolean
  /**
   * How long the steps of an instance stay after its end: `90d`, or `forever`. Left out: 30 days where old events are compressed, which gives their
   * room back, and else for ever. Not with `restartOn`.
   */
  readonly keepFor?: string
  /** An aggregate said no to a command of this instance. Pure. Without it, the command is listed: `glyn-node processes refused`. */
  rejected?(state: State, rejection: ProcessRejection): ProcessReaction<State>
  /**
   * When `react` or `correlate` throws: `park` (default) puts the event aside after some attempts, and with it all that comes for its instance,
   * or later in its aggregate when `correlate` threw, until somebody has it told again (`glyn-node processes`); `retry` tries for ever. Other
   * instances go on.
   */
  readonly onError?: 'park' | 'retry'
  /** Before an event is put aside; 5 when left out. */
  readonly attempts?: number
  /** For a process that has never run on a partition: `now` (default) passes over what has happened before. */
  readonly startFrom?: 'now' | 'beginning'
  /**
   * Gives it what it has missed, once and in order, before it goes on: all that `filter` lets pass (`true`), or events of these types, which it
   * wants since later. No
   * instance is told anything twice, and one that has ended stays so.
   */
  readonly backfill?: true | readonly string[]
}

/** Any process: every definition can be given where this is asked for. */
export type AnyProcess = ProcessDefinition<unknown>

/**
 * Checks the definition and returns it, typed. With `filter: { aggregates: [copy], eventTypes: ['Lent'] }` the events have the types of these;
 * with names in the filter, the type arguments say what they are. Throws INVALID_ARGUMENT that names the field.
 */
export function defineProcess<
  State,
  Definition extends AnyAggregate,
  Type extends FilteredType<Definition> = EventOf<Definition>['type'],
>(
  definition: Omit<ProcessDefinition<State, FilteredEvents<Definition, Type>>, 'filter'> & {
    readonly filter: AggregatesFilter<Definition, Type>
  },
): ProcessDefinition<State, FilteredEvents<Definition, NoInfer<Type>>>
export function defineProcess<State, Event extends DomainEvent = DomainEvent>(
  definition: ProcessDefinition<State, Event>,
): ProcessDefinition<State, Event>
// Allows no more than the others. The compiler explains a mistake with the last one.
export function defineProcess<
  State,
  Definition extends AnyAggregate,
  Type extends FilteredType<Definition> = EventOf<Definition>['type'],
>(
  definition: Omit<ProcessDefinition<State, FilteredEvents<Definition, Type>>, 'filter'> & {
    readonly filter?: EitherFilter<Definition, Type>
  },
): ProcessDefinition<State, FilteredEvents<Definition, NoInfer<Type>>>
export function defineProcess(given: object): AnyProcess {
  const definition = withNamedFilter(given)
  checkProcess(definition)
  return definition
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
    correlate,
    react,
    restartOn,
    keepFor,
    rejected,
    startFrom,
    backfill,
    onError,
    attempts,
  } = value as Record<string, unknown>
  checkReactionName('process', name)
  checkFormerly('process', formerly, name)
  checkFilter('process', filter)
  checkStartFrom('process', startFrom)
  checkBackfill('process', backfill)
  if (onError !== undefined && onError !== 'park' && onError !== 'retry')
    complain('onError', onError, 'park, retry')
  checkAttempts('process', attempts, onError === 'retry' ? "onError: 'park'" : null)
  checkSynchronous({ correlate, react, restartOn, rejected }, complain)
  if (typeof correlate !== 'function')
    complain('correlate', correlate, 'a function (event) => string or null')
  if (!('emptyState' in value)) complain('emptyState', undefined, 'the state before any event')
  if (typeof react !== 'function') complain('react', react, 'a function (state, event) => { state?, do? }')
  if (restartOn !== undefined && typeof restartOn !== 'function')
    complain('restartOn', restartOn, 'a function (event) => true or false')
  if (keepFor !== undefined && keepFor !== 'forever') {
    if (Number.isNaN(durationMs(keepFor))) complain('keepFor', keepFor, `${keepForAllowed}, or "forever"`)
    if (restartOn !== undefined)
      complain('keepFor', keepFor, 'none together with restartOn: an instance that may start again stays')
  }
  if (rejected !== undefined && typeof rejected !== 'function')
    complain('rejected', rejected, 'a function (state, rejection) => { state?, do? }')
}
