// What a business case is waiting for. A story and the timeline of a run both end with this list.
import type { AggregateKey } from '../../core/aggregate/command.ts'
import type { WaitReason } from '../../readers/reactions/lane/waits.ts'

/** One thing that an aggregate or a run is waiting for. */
export interface StoryWait {
  /** The reader that has the work. */
  readonly owner: {
    readonly kind: 'workflow' | 'process' | 'activity' | 'handler' | 'consumer' | 'query'
    readonly name: string
    /** The id of the run or of the process instance. */
    readonly instance: string | null
  }
  /** `event`: the owner has not finished an event. `run`: the run as a whole. The others are what the owner has begun. */
  readonly kind: 'event' | 'run' | 'step' | 'send' | 'wait' | 'sleep' | 'timer'
  /** The type of the event, or the name of the step, the command, the wait or the timer. */
  readonly name: string
  /**
   * `waiting`: for an event, a time or its turn. `running`: a call is in progress. `failing`: it is retried automatically.
   * `limited`: `concurrency` or `rateLimit` holds it back. `unknown`: the responsible node did not say. The other states
   * need an operator.
   */
  readonly state:
    | 'waiting'
    | 'running'
    | 'failing'
    | 'limited'
    | 'paused'
    | 'parked'
    | 'refused'
    | 'stopped'
    | 'unknown'
  /** The exact cause, if the engine names one. */
  readonly cause: WaitReason | null
  /** The aggregate of the event, or the target of the command. */
  readonly aggregate: AggregateKey | null
  /** The id of the event. */
  readonly event: string | null
  /** ISO 8601. @format date-time */
  readonly since: string | null
  /** ISO 8601: the date of a timer, the end of a wait, or the next attempt. @format date-time */
  readonly due: string | null
  /** The failed attempts. @count */
  readonly attempts: number
  /** The last error with the line of the application's code, or why a command was refused or a run is stopped. */
  readonly reason: string | null
  /** The CLI command that resolves it, once its cause is fixed. */
  readonly resolve: string | null
}
