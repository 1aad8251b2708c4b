// What the runs of one workflow need from their node, and from the leadership of their partition.
import type { EventEnvelope } from '../../../core/events/event.ts'
import type { OnLoad } from '../../handler/read-context.ts'
import type { LeadershipContext } from '../../reaction-host/partition-reactions.ts'
import type { Release } from '../../reactions/lane/call-gate.ts'
import type { ReactionEnvironment } from '../../reactions/reaction.ts'
import type { StepSettings } from './create-flow.ts'
import type { PlayedTurn } from './execution.ts'
import type { RunState } from './flow.ts'
import type { RunTask, TaskResults } from './run-tasks.ts'
import type { Workflow } from './workflow.ts'

type Task<Type> = Omit<Extract<RunTask, { readonly type: Type }>, 'type' | 'discarded'>

export interface StepAttempt extends Task<'step'> {
  readonly attempt: number
  readonly timeoutMs: number
  /** The commands that the step sends through this library get it as their cause. */
  readonly cause: EventEnvelope
  readonly onLoad: OnLoad
  /** Returns the run's record if the call has had to wait for a thread, or undefined if it must not start any more. */
  readTurns(): Promise<readonly PlayedTurn[] | undefined>
}

/** The code of a workflow, on its own thread or on this one. */
export interface WorkflowCode {
  /** A reload changes both. */
  workflow(): Workflow
  hash(): string
  /** Set under `dev` and in the test cluster, where a function that cannot be replayed should fail at once. */
  readonly replaysEachTurn: boolean
  /** Returns the number for a new execution. */
  nextExecution(): number
  play(task: Task<'play'>, signal: AbortSignal): Promise<TaskResults['play']>
  callStep(attempt: StepAttempt, signal: AbortSignal): Promise<TaskResults['step']>
  judge(task: Task<'judge'>, signal: AbortSignal): Promise<TaskResults['judge']>
  discard(execution: number): void
}

export interface LimitRequest {
  readonly tenant: string | undefined
  readonly isRetry: boolean
  readonly deadlineMs: number | undefined
}

export interface RunScope
  extends Pick<LeadershipContext, 'partition' | 'commitIndex' | 'firstIndex' | 'restores'> {
  /** Aborted when the leadership ends. */
  readonly signal: AbortSignal
  readonly environment: ReactionEnvironment
  readonly code: WorkflowCode
  /** Set if the workflow receives events from before its deployment. It is the time of that deployment. */
  readonly replayedUntilMs?: number | undefined
  /** Called when this leader has recorded the end of a run that took `ms`. */
  onEnd(end: RunState, ms: number): void
  /** Waits for a step's limit. Resolves with undefined if `halt` aborts or the deadline passes first. */
  enter(settings: StepSettings, halt: AbortSignal, request: LimitRequest): Promise<Release | undefined>
}
