// Defines and validates workflows: process managers whose decisions come from one async function.
import type { AnyAggregate } from '../../../core/aggregate/aggregate.ts'
import { forgottenEventType } from '../../../core/aggregate/system-types.ts'
import { checkSynchronous } from '../../../core/code/check-definition.ts'
import {
  checkDefinitionFields,
  checkOptionNames,
  type FieldNames,
} from '../../../core/code/unknown-fields.ts'
import type { DomainEvent, EnvelopeOf, EventEnvelope } from '../../../core/events/event.ts'
import type {
  AggregatesFilter,
  DeliveredType,
  FilteredEvents,
  FilteredType,
  ProcessEvents,
} from '../../../core/events/event-filter.ts'
import { withCheckedFilter } from '../../../core/events/filter-types.ts'
import { hasFields } from '../../../core/events/personal-fields.ts'
import type { JsonForm } from '../../../core/json/json-form.ts'
import type { Duration } from '../../../core/text/delay.ts'
import { checkCallLimits } from '../../handler/call-limits.ts'
import { checkFilter, checkFormerly, checkReaderName, invalidField } from '../../reactions/check-options.ts'
import { again, every, type Firing, type ScheduleOptions } from '../actions.ts'
import { type AnyProcess, checkProcess } from '../define-process.ts'
import { timeZoneOf } from '../schedule.ts'
import { refuseAbbreviation } from '../time-zone.ts'
import type { RunState, WorkflowContext } from './flow.ts'
import { byAggregateId, occurrenceType, type StepLimit, type Timing, withWorkflow } from './workflow.ts'

/** When the runs of a workflow start. The fields mean the same as in `every`. */
export interface WorkflowSchedule extends Pick<ScheduleOptions, 'timeZone' | 'on' | 'catchUp' | 'skipAfter'> {
  /** A time of day such as `02:00`, or an interval such as `15m`. */
  readonly every: Duration
}

/** The fields that all workflows have. */
interface WorkflowSettings<Limit extends string> extends Pick<AnyProcess, 'name' | 'formerly' | 'keepFor'> {
  /**
   * Defaults to 1. Raise it for a change that running runs would not fit, and make the change depend on `flow.version`.
   * A run keeps the version with which it began.
   */
  readonly version?: number
  /** The limits that steps share by naming them in `limit`. */
  readonly limits?: { readonly [Name in Limit]: StepLimit }
}

/** The fields that concern a workflow's events. */
interface WorkflowEvents<Definition extends AnyAggregate, Type extends FilteredType<Definition>> {
  /** The events that runs receive. It must cover `startOn`, `cancelOn` and every `waitFor`. */
  readonly filter: AggregatesFilter<Definition, Type>
  /**
   * Returns the id of the event's run, or null for none. Defaults to the id of the event's aggregate. It must be pure,
   * and cannot read personal fields, because ids are never erased.
   */
  readonly correlate?: (event: EnvelopeOf<ProcessEvents<Definition, NoInfer<Type>, false>>) => string | null
  /**
   * Each of these events makes the run's current or next wait throw. `glyn.Forgotten` does so when the subject of the
   * start event, or of `subject`, is erased.
   */
  readonly cancelOn?: readonly (NoInfer<Type> | typeof forgottenEventType)[]
}

type StartOf<Definition extends AnyAggregate, Type extends string, Start extends string> = [Start] extends [
  never,
]
  ? Firing
  : [Start] extends [Type]
    ? EnvelopeOf<FilteredEvents<Definition, Start>>
    : // biome-ignore lint/suspicious/noExplicitAny: a misspelt `startOn` must cause no further errors in the function.
      any

/** Both kinds of workflow share this signature. Otherwise, the compiler could not infer its parameters. */
interface WorkflowFunction<
  Definition extends AnyAggregate,
  Type extends string,
  Start extends string,
  Limit extends string,
  Result,
> {
  /**
   * The process. It receives the event of `startOn`, or the occurrence of `schedule`. It is replayed from its record, so it
   * may await only `flow`, and has its effects in steps.
   */
  run(
    start: StartOf<Definition, NoInfer<Type>, NoInfer<Start>>,
    flow: WorkflowContext<FilteredEvents<Definition, NoInfer<Type>>, NoInfer<Limit>>,
  ): Promise<Result>
}

/** A workflow whose runs start with an event. */
export interface WorkflowDefinition<
  Definition extends AnyAggregate,
  Type extends FilteredType<Definition>,
  Start extends string,
  Limit extends string,
  Result,
> extends WorkflowSettings<Limit>,
    WorkflowEvents<Definition, Type>,
    WorkflowFunction<Definition, Type, Start, Limit, Result>,
    Pick<AnyProcess, 'startFrom'> {
  /** The type of the event that starts a run. */
  readonly startOn: Start extends Type ? Start : NoInfer<Type>
  readonly schedule?: undefined
  /**
   * Names the person whose data the run gets from `query` or from outside, so that it is erased with her. Events and
   * `load` need no `subject` here. It must be pure.
   */
  subject?(event: EnvelopeOf<ProcessEvents<Definition, NoInfer<Start>, false>>): string | undefined
}

/** A workflow that has one run for each occurrence of a schedule. The run's id is the date, in ISO 8601. */
export interface ScheduledWorkflowDefinition<
  Definition extends AnyAggregate,
  Type extends FilteredType<Definition>,
  Limit extends string,
  Result,
  Start extends string = never,
> extends WorkflowSettings<Limit>,
    Partial<WorkflowEvents<Definition, Type>>,
    WorkflowFunction<Definition, Type, Start, Limit, Result> {
  readonly schedule: WorkflowSchedule
  readonly startOn?: undefined
}

/** A workflow is a process manager. Its `name` gives `processes.waitForEnd` the type of the result. */
export type DefinedWorkflow<Result = unknown> = AnyProcess & {
  readonly name: string & { readonly '~state'?: RunState<Result> }
}

/** Validates the definition, and returns it as a process manager. Throws INVALID_ARGUMENT, which names the field. */
export function defineWorkflow<
  Definition extends AnyAggregate = never,
  Type extends FilteredType<Definition> = DeliveredType<Definition>,
  Start extends string = never,
  Limit extends string = never,
  Result = unknown,
>(
  definition:
    | WorkflowDefinition<Definition, Type, Start, Limit, Result>
    | ScheduledWorkflowDefinition<Definition, Type, Limit, Result, Start>,
): DefinedWorkflow<JsonForm<Result>>
export function defineWorkflow(input: object): AnyProcess {
  if (!hasFields(input)) return complain('the definition', input, 'an object { name, filter, startOn, run }')
  const definition = withCheckedFilter(input)
  checkWorkflow(definition)
  const { version = 1, startOn = occurrenceType, cancelOn = [], schedule, limits = {}, ...rest } = definition
  const { subject, run, ...shared } = rest
  const process = {
    ...shared,
    filter: shared.filter ?? { aggregateTypes: [] },
    correlate: shared.correlate ?? byAggregateId,
    emptyState: {},
    // The instance only keeps its inputs. The function decides later, outside the instance.
    react: (state: Partial<RunState>, { type }: DomainEvent) =>
      type === startOn && state.status === undefined && { state: { status: 'running', waitingFor: [] } },
  }
  checkProcess(process)
  const name = process.formerly ?? process.name
  const timing = schedule === undefined ? null : timingOf(schedule)
  const eventTypes = shared.filter === undefined ? [] : shared.filter.eventTypes
  return withWorkflow(process, { name, version, eventTypes, startOn, cancelOn, timing, limits, subject, run })
}

/** A definition after its validation, with its filter by names. */
type Checked = WorkflowSettings<string> &
  Partial<Pick<AnyProcess, 'filter' | 'correlate' | 'startFrom'>> & {
    readonly startOn?: string
    readonly cancelOn?: readonly string[]
    readonly schedule?: WorkflowSchedule
    readonly subject?: (event: EventEnvelope) => string | undefined
    readonly run: (start: unknown, flow: WorkflowContext) => unknown
  }

const workflowFields: FieldNames<Checked> = {
  name: true,
  formerly: true,
  version: true,
  filter: true,
  correlate: true,
  startOn: true,
  cancelOn: true,
  schedule: true,
  limits: true,
  subject: true,
  startFrom: true,
  keepFor: true,
  run: true,
}
const limitFields: FieldNames<StepLimit> = { concurrency: true, rateLimit: true }
const scheduleFields: FieldNames<WorkflowSchedule> = {
  every: true,
  timeZone: true,
  on: true,
  catchUp: true,
  skipAfter: true,
}

function complain(field: string, found: unknown, allowed: string): never {
  throw invalidField('workflow', field, found, allowed)
}

function checkWorkflow(value: object): asserts value is Checked {
  const {
    name,
    formerly,
    version = 1,
    filter,
    limits = {},
    subject,
    correlate,
    run,
  } = value as Partial<Checked>
  checkReaderName('workflow', name)
  checkDefinitionFields(`workflow ${name}`, value, workflowFields)
  checkFormerly('workflow', formerly, name)
  checkFilter('workflow', filter)
  checkTriggers(value)
  if (!Number.isSafeInteger(version) || version < 1) complain('version', version, 'a whole number from 1')
  if (typeof run !== 'function') complain('run', run, 'an async function (event, flow) => result')
  if (subject !== undefined && typeof subject !== 'function')
    complain('subject', subject, 'a function (event) => string or undefined')
  checkSynchronous({ subject, correlate }, complain)
  if (!hasFields(limits)) complain('limits', limits, "an object such as { carrier: { rateLimit: '10/s' } }")
  for (const [limit, fields] of Object.entries(limits)) {
    if (!hasFields(fields)) complain(`limits.${limit}`, fields, '{ concurrency?, rateLimit? }')
    checkOptionNames(`limits.${limit}`, fields, limitFields)
    checkCallLimits('workflow', fields)
  }
}

function checkTriggers({ filter, startOn, cancelOn = [], schedule, subject }: Partial<Checked>): void {
  const isReceived = (type: unknown): boolean =>
    typeof type === 'string' && filter !== undefined && (filter.eventTypes?.includes(type) ?? true)
  if (schedule === undefined && !isReceived(startOn))
    complain('startOn', startOn, 'an event type that passes `filter`, or a `schedule` instead')
  if (schedule !== undefined && startOn !== undefined) complain('startOn', startOn, 'none with a `schedule`')
  if (schedule !== undefined && subject !== undefined) complain('subject', subject, 'none with a `schedule`')
  if (!Array.isArray(cancelOn) || !cancelOn.every(type => type === forgottenEventType || isReceived(type)))
    complain('cancelOn', cancelOn, 'a list of event types that pass `filter`')
}

function timingOf(given: WorkflowSchedule): Timing {
  if (!hasFields(given as unknown)) complain('schedule', given, "an object such as { every: '02:00' }")
  checkOptionNames('schedule', given, scheduleFields)
  const { every: when, ...options } = given
  const { every: schedule, catchUp, skipAfterMs } = every(when, again(), { ...options, name: 'schedule' })
  refuseAbbreviation(timeZoneOf(schedule))
  return { schedule: schedule as Timing['schedule'], catchUp, skipAfterMs }
}
