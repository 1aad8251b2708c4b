// What a business case is waiting for. A story and the timeline of a run both end with this list.
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { counted } from '../../core/text/counted.ts'
import type { WaitReason } from '../../readers/reactions/lane/waits.ts'

/** One thing that an aggregate or a run is waiting for. */
export interface StoryWait {
  /** The reader that has the work. `partition`: its leader did not say what its readers are doing. */
  readonly owner: {
    readonly kind: 'workflow' | 'process' | 'activity' | 'handler' | 'consumer' | 'query' | 'partition'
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
  /** The id of another aggregate's event that must finish first. */
  readonly behind: string | null
  /** The commands that a timer sends. */
  readonly commands: readonly { readonly aggregate: AggregateKey; readonly command: string }[]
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

/** Fills in the fields that a wait does not have. */
export const storyWait = (
  wait: Pick<StoryWait, 'owner' | 'kind' | 'name'> & Partial<StoryWait>,
): StoryWait => ({
  state: 'waiting',
  cause: null,
  aggregate: null,
  event: null,
  behind: null,
  commands: [],
  since: null,
  due: null,
  attempts: 0,
  reason: null,
  resolve: null,
  ...wait,
})

/** Whether the wait is more than the normal course of a business case. */
export const isTrouble = ({ state, behind, reason }: StoryWait): boolean =>
  !['waiting', 'running', 'limited'].includes(state) || behind !== null || reason !== null

/** Describes the effect of a timer without commands. */
export const askedAgain = 'the process manager runs again'

const causes: Readonly<Partial<Record<WaitReason, string>>> = {
  version: 'the active version of the process manager',
  'refused-list': 'room on the list of refused commands',
  'retry-list': 'room on the list of waiting retries',
  'parked-event': 'a parked event of its instance',
  'giving-up': 'the end of its last call',
  checkpoint: 'a checkpoint',
  'other-partitions': 'the other partitions',
  'earlier-event': 'an earlier event',
  'rate-limit': 'its rate limit',
  concurrency: 'a free slot (concurrency)',
}

type Clock = (time: string) => string

/** Describes a wait in one or two sentences, without `resolve`. `clock` formats a time for the reader. */
export function describeWait(wait: StoryWait, clock: Clock): string {
  const { owner, kind, state, reason } = wait
  const why = reason === null ? '.' : `: ${reason}`
  if (owner.kind === 'partition')
    return `What the readers of partition ${owner.name} are doing for this story is unknown${why}`
  if (kind === 'timer' && state === 'waiting' && reason === null) return describeTimer(wait, clock)
  const { instance, name } = owner
  const who = `${owner.kind.charAt(0).toUpperCase()}${owner.kind.slice(1)} ${name}${instance === null ? '' : `/${instance}`}`
  return `${who}: ${subjectOf(wait)} ${progressOf(wait, clock)}${wait.attempts > 0 && reason !== null ? `. Last error${why}` : why}`
}

/** Introduces the command in `resolve`. */
export const purposeOf = ({ state, behind }: StoryWait): string =>
  state === 'paused' ? 'To continue' : behind === null ? 'After a fix' : 'To see why'

/** Like `describeWait`, with a second line for the command that resolves the wait. */
export const linesOfWait = (wait: StoryWait, clock: Clock): readonly string[] => [
  describeWait(wait, clock),
  ...(wait.resolve === null ? [] : [`  ${purposeOf(wait)}: ${wait.resolve}`]),
]

function describeTimer({ name, due, commands }: StoryWait, clock: Clock): string {
  const effects = commands.map(one => `${one.command} is sent to ${aggregateName(one.aggregate)}`)
  const when = due === null ? 'at its time' : `at ${clock(due)}`
  return `Waiting${name.startsWith('#') ? '' : ` for ${name}`}: ${when}, ${effects.join(' and ') || askedAgain}.`
}

const subjectOf = ({ kind, name, event }: StoryWait): string =>
  ({
    event: event === null ? name : `${name} (${event})`,
    run: 'the run',
    step: `step ${name}`,
    send: `command ${name}`,
    wait: `the wait for ${name}`,
    sleep: `the sleep ${name}`,
    timer: name.startsWith('#') ? 'a timer' : `timer ${name}`,
  })[kind]

function obstacleOf({ owner, cause, behind }: StoryWait): string | null | undefined {
  if (behind !== null) return `${behind}, which is before it`
  // A workflow has no active version, and is held only until the cluster has its level.
  if (cause === 'version' && owner.kind === 'workflow') return 'the end of the upgrade of the cluster'
  return cause && causes[cause]
}

function progressOf(wait: StoryWait, clock: Clock): string {
  const { kind, state, since, due, attempts } = wait
  const failed = attempts === 0 ? '' : ` after ${counted(attempts, 'failed attempt')}`
  const begun = since === null ? '' : `, unfinished since ${clock(since)}`
  const obstacle = obstacleOf(wait)
  const date = due === null ? '' : clock(due)
  switch (state) {
    case 'running':
      return `is running${failed}${begun}`
    case 'failing':
      return `has failed ${counted(attempts, 'time')}${obstacle ? `, and waits for ${obstacle}` : ''}${date && `; the next attempt is at ${date}`}`
    case 'limited':
      return `waits for ${obstacle ?? 'its limit'}${failed}${begun}`
    case 'waiting':
      if (obstacle) return `waits for ${obstacle}${begun}`
      if (date === '' && kind === 'wait') return 'has no deadline'
      if (date === '') return `${kind === 'send' ? 'has no outcome yet' : 'waits for its turn'}${begun}`
      return kind === 'wait' || kind === 'sleep' ? `lasts until ${date}` : `is due at ${date}`
    case 'paused':
      return `is paused${failed}${date && `, and due at ${date}`}`
    case 'parked':
      return `is parked${failed}`
    case 'refused':
      return 'was refused'
    case 'stopped':
      if (kind === 'run') return 'is stopped until its code is corrected'
      return `is stopped${failed}, until the node restarts or an operator retries it`
    case 'unknown':
      return `is in an unknown state${failed}${begun}`
  }
}

/** Replaces a reason that the caller may not read. */
export const withheld = 'you may not read the reason'

export const withoutReason = <One extends { readonly reason: string | null }>(one: One): One =>
  one.reason === null ? one : { ...one, reason: withheld }
