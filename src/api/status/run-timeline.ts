// The timeline of one run of a workflow: its steps, commands and waits with their times and outcomes.
import type { AggregateKey } from '../../core/aggregate/command.ts'
import type { StoryCall } from './story-api.ts'
import { type StoryWait, withoutReason } from './story-waits.ts'

/** A timeline has this many calls, or a few more, because the calls of one turn stay together. */
export const timelineCallsMax = 500
/** A longer result is cut. */
export const resultCharactersMax = 1000

/** A result, as JSON text. */
export interface RunResult {
  /** Null if it is erased, or if the caller may not read it. */
  readonly json: string | null
  /** `cut`: `json` is only the beginning. */
  readonly state: 'whole' | 'cut' | 'erased' | 'withheld'
}

/** A step, a command, a wait or a sleep of a run. Calls whose times overlap ran in parallel. */
export interface RunCall extends StoryCall {
  /** The number of the turn that began it. Calls of one turn were started together. @count */
  readonly turn: number
  /** ISO 8601. @format date-time */
  readonly startedAt: string
  /** The value of a step, the events of a command, or the event that ended a wait. Null if there is none. */
  readonly result: RunResult | null
}

/** One run of a workflow. */
export interface RunTimeline {
  readonly workflow: string
  readonly id: string
  /** The type under which the run is stored. Its story is that of `<aggregateType>/<id>`. */
  readonly aggregateType: string
  readonly status: 'running' | 'stopped' | 'finished' | 'failed' | 'ended'
  /** ISO 8601. @format date-time */
  readonly startedAt: string
  /** ISO 8601. @format date-time */
  readonly endedAt: string | null
  /** The id of the start event. Null for a scheduled run. */
  readonly startEvent: string | null
  /** What the function has returned. */
  readonly result: RunResult | null
  /** Why the run has failed or is stopped, or the reason of the operator who ended it. */
  readonly reason: string | null
  /** The newest calls, in the order of their start. */
  readonly calls: readonly RunCall[]
  /** Pass it as `before` to get earlier calls. Null if there are none. @count */
  readonly earlier: number | null
  /** What comes next. An entry has the `name` of its call, and also counts the attempts that are not recorded. */
  readonly waits: readonly StoryWait[]
  /** What the timeline omits, and why. */
  readonly notes: readonly string[]
}

/** Removes the results and the errors, unless the caller may read the events of the run. */
export function visibleTimeline(run: RunTimeline, maySee: (aggregate: AggregateKey) => boolean): RunTimeline {
  if (maySee({ type: run.aggregateType, id: run.id })) return run
  const hide = <One extends Pick<RunCall, 'result' | 'reason'>>(one: One): One => ({
    ...withoutReason(one),
    result: one.result && { json: null, state: 'withheld' },
  })
  const waits = run.waits.map(wait => (wait.owner.kind === 'partition' ? wait : withoutReason(wait)))
  return { ...hide(run), calls: run.calls.map(hide), waits }
}
