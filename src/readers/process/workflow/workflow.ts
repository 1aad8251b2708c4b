// A workflow as the runtime sees it: a process manager that carries its function and its settings under a symbol.
import type { EventEnvelope } from '../../../core/events/event.ts'
import type { RateLimit } from '../../handler/call-limits.ts'
import type { Schedule } from '../schedule.ts'
import type { StepContext, WorkflowContext } from './flow.ts'

/** Release 0.13.0 would take the steps of a run for those of a process manager. */
export const levelForWorkflows = 14

/** The type of the event with which a scheduled run begins. It exists only within the run. */
export const occurrenceType = 'glyn.Occurrence'

/** A limit that steps share. */
export interface StepLimit {
  /** The number of calls in flight on each node. Defaults to 10. */
  readonly concurrency?: number
  /** The number of calls in the whole cluster, such as `10/s`. */
  readonly rateLimit?: RateLimit
}

/** The stored form of a workflow's `schedule`. */
export interface Timing {
  readonly schedule: Schedule
  readonly catchUp?: true | undefined
  readonly skipAfterMs?: number | undefined
}

export interface Workflow {
  /** The original name. */
  readonly name: string
  readonly version: number
  /** The event types that runs receive, unless they receive all. */
  readonly eventTypes: readonly string[] | undefined
  readonly startOn: string
  readonly cancelOn: readonly string[]
  readonly timing: Timing | null
  readonly limits: Readonly<Record<string, StepLimit>>
  readonly subject: ((event: EventEnvelope) => string | undefined) | undefined
  readonly run: (start: unknown, flow: WorkflowContext) => unknown
  /** Set by the test cluster, which controls time and fakes steps. */
  readonly callStep?: (step: StepCall, context: StepContext) => unknown
}

export interface StepCall {
  /** The name as the code gives it, without the number of a repetition. */
  readonly name: string
  readonly run: string
  readonly call: (context: StepContext) => unknown
}

/** The default `correlate`. */
export const byAggregateId = ({ aggregate }: EventEnvelope): string => aggregate.id

/** A registered symbol, because the workflow's file may import another copy of this package. */
const workflowKey = Symbol.for('glyn-node.workflow')

export const workflowOf = (definition: unknown): Workflow | undefined =>
  (definition as { readonly [workflowKey]?: Workflow } | null | undefined)?.[workflowKey]

export const withWorkflow = <Process extends object>(process: Process, workflow: Workflow): Process => ({
  ...process,
  [workflowKey]: workflow,
})
