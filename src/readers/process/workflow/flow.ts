// What the function of a workflow sees: `flow`, the context of a step, and `FlowError`.
import type { AnyAggregate } from '../../../core/aggregate/aggregate.ts'
import type { CodeOf, CommandNamed, EventOf } from '../../../core/aggregate/aggregate-types.ts'
import type { Accepted, Rejected } from '../../../core/aggregate/outcome.ts'
import type { DomainEvent, EnvelopeOf } from '../../../core/events/event.ts'
import { fieldOf } from '../../../core/failures/thrown-value.ts'
import type { JsonForm } from '../../../core/json/json-form.ts'
import type { Duration } from '../../../core/text/delay.ts'
import type { Moment } from '../../../time/moment.ts'
import type { ReadContext } from '../../handler/read-context.ts'

/** The context of one attempt at a step. */
export interface StepContext extends ReadContext {
  /**
   * The key to pass to a provider. It follows from the workflow's original name, the run's id and the step's name, so it
   * is the same for every attempt, also after a restore.
   */
  readonly idempotencyUuid: string
  /** The number of the attempt, starting at 1. After a failover, a number can occur again. */
  readonly attempt: number
  /** Aborted when the attempt times out, or when another node takes the run over. */
  readonly signal: AbortSignal
  /** Erases a subject, as in an activity. It does not wait for runs that still hold the person's data. */
  readonly forget: (subject: string) => Promise<void>
}

/** The options of `flow.step`. They are not recorded, so a deployment changes them for running runs too. */
export interface StepOptions<Limit extends string = string> {
  /** The step fails with the code `exhausted` after this many failed attempts. By default, it is retried indefinitely. */
  readonly attempts?: number
  /**
   * No attempt starts later than this after the run has reached the step, such as `20h`. The step then fails with the
   * code `expired`. Choose less than the time for which the provider remembers idempotency keys.
   */
  readonly giveUpAfter?: Duration
  /** The time limit of one attempt. Defaults to 30,000. */
  readonly timeoutMs?: number
  /** Names the entry of the workflow's `limits` that applies. By default, a node makes ten calls of each step at once. */
  readonly limit?: Limit
}

/** The options of `flow.waitFor`. */
export interface WaitOptions {
  /** How long to wait, or until when. */
  readonly timeout: Duration | Moment
  /** Identifies the wait in running runs. Defaults to the event types, joined by ` or `. */
  readonly name?: string
}

/** The outcome of a command that was accepted. */
export type AcceptedCommand<Target extends AnyAggregate | string> = Pick<
  Accepted<Target extends AnyAggregate ? EventOf<Target> : DomainEvent>,
  'type' | 'sequence' | 'events'
>

type RejectedCommand<Target> = Omit<
  Rejected<Target extends AnyAggregate ? CodeOf<Target> : string>,
  'commandId'
>

type CommandTo<Target, Type extends string> = Target extends AnyAggregate
  ? CommandNamed<Target, Type>
  : { readonly type: Type; readonly data?: unknown }

/** Everything that a run may await. Each result is recorded, and a replay of the function receives it again. */
export interface WorkflowContext<Event extends DomainEvent = DomainEvent, Limit extends string = string> {
  /** The id of the run. */
  readonly id: string
  /** The `version` that the workflow had when this run began. */
  readonly version: number
  /**
   * Calls code that has effects, or whose result varies, and retries it until it succeeds. Resolves with the result as
   * JSON, once that is committed. Throws a {@link FlowError} after a `PermanentError`, `attempts` or `giveUpAfter`.
   */
  step<Result>(
    this: void,
    name: string,
    call: (context: StepContext) => Result,
    options?: StepOptions<Limit>,
  ): Promise<JsonForm<Awaited<Result>>>
  /** Sends a command, which takes effect once. Throws a {@link FlowError} with the code of a rejection. */
  send<Target extends AnyAggregate | string, Type extends string = string>(
    this: void,
    aggregate: Target,
    id: string,
    command: CommandTo<Target, Type>,
  ): Promise<AcceptedCommand<Target>>
  /** Like `send`, but returns a rejection instead of throwing it. */
  try<Target extends AnyAggregate | string, Type extends string = string>(
    this: void,
    aggregate: Target,
    id: string,
    command: CommandTo<Target, Type>,
  ): Promise<AcceptedCommand<Target> | RejectedCommand<Target>>
  /**
   * Resolves with the run's oldest event of these types that no wait has taken, even if it arrived earlier, or with
   * undefined at the timeout. Throws a {@link FlowError} with the code `cancelled` after an event in `cancelOn`.
   */
  waitFor<Type extends Event['type']>(
    this: void,
    types: Type | readonly Type[],
    options: WaitOptions,
  ): Promise<EnvelopeOf<Event & { readonly type: Type }> | undefined>
  /** Waits for a duration, or until a date. It is cancelled like `waitFor`. */
  sleep(this: void, name: string, until: Duration | Moment): Promise<void>
}

/** Why a step, a command or a wait has failed. */
export interface FlowFailure {
  /** `permanent`, `exhausted` or `expired` for a step, `cancelled` for a wait, or the code of a rejection. */
  readonly code: string
  readonly message: string
  /** The name of the step, the command or the wait. It is absent if the function has thrown a `PermanentError`. */
  readonly step?: string
  /** True if the step may have taken effect, so that a compensation could be wrong. */
  readonly isOutcomeUnknown: boolean
  /** The details of a rejection. */
  readonly details?: unknown
}

/** A registered symbol, because the workflow's file may import another copy of this package. */
const flowErrorKey = Symbol.for('glyn-node.flowError')

/** A step has failed permanently, a command was rejected, or the run was cancelled. Uncaught, it ends the run as `failed`. */
export class FlowError extends Error implements FlowFailure {
  override readonly name = 'FlowError'
  readonly code: string
  declare readonly step?: string
  readonly isOutcomeUnknown: boolean
  declare readonly details?: unknown

  constructor({ message, code, isOutcomeUnknown, ...others }: FlowFailure) {
    super(message)
    this.code = code
    this.isOutcomeUnknown = isOutcomeUnknown
    Object.assign(this, others)
    Object.defineProperty(this, flowErrorKey, { value: true })
  }

  /** Also recognises the errors of another copy of this package. */
  static override [Symbol.hasInstance](value: unknown): value is FlowError {
    return fieldOf(value, flowErrorKey) === true
  }
}

/** The state of a run, as `processes.waitForEnd` and the aggregate `glyn.process.<name>` show it. */
export type RunState<Result = unknown> =
  | {
      readonly status: 'running'
      /** The first ten of its unfinished steps, commands and waits. */
      readonly waitingFor: readonly string[]
      /** The number of further ones, if there are any. @count */
      readonly moreWaiting?: number
      readonly failing?: FailingStep
    }
  /** A bug, or code that does not fit the record, has stopped the run. It continues with other code. */
  | { readonly status: 'stopped'; readonly reason: string }
  | { readonly status: 'finished'; readonly result: Result }
  | { readonly status: 'failed'; readonly error: FlowFailure }
  /** An operator has ended the run. */
  | { readonly status: 'ended' }

/** A step or a command that has failed at least five times, and is being retried. */
export interface FailingStep {
  readonly step: string
  /** @count */
  readonly attempts: number
  /** The last error. */
  readonly message: string
  /** Up to ten parallel steps or commands that are failing too. */
  readonly others?: readonly string[]
  /** Another step that has failed permanently. The function receives that failure only once this step has finished. */
  readonly holdsBack?: string
}
