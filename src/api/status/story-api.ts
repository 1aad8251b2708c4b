// Types and summaries of a story: the causal trace of a business case, with its events, process steps and pending work.
// The library, HTTP, the CLI and the dashboard share them.

import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { processPrefix } from '../../core/aggregate/system-types.ts'
import { parseEventId } from '../../core/events/record.ts'
import { formatDuration } from '../../core/text/format.ts'
import { linesOfWait, type StoryWait, storyWait, withoutReason } from './story-waits.ts'

export { askedAgain } from './story-waits.ts'

/** A column of a story: the events of one aggregate, or the steps of one process instance. */
export interface StoryLane {
  readonly kind: 'aggregate' | 'process'
  /** `order/o-300`, or the name of the process. */
  readonly name: string
  /** The aggregate, or the process manager and its instance. */
  readonly aggregate: AggregateKey
  /** Set if the instance is a run of a workflow. */
  readonly isWorkflow?: true
}

/** A command that a process has decided. */
export interface StoryCommand {
  readonly aggregate: AggregateKey
  readonly command: string
  readonly data: unknown
  /** `done`: the command was accepted. `waits`: it is in flight, or its outcome is unknown. */
  readonly state: 'done' | 'refused' | 'waits'
  /** Why it was refused. */
  readonly reason: string | null
  /** Set if it was refused, and the instance has ended without receiving the rejection. */
  readonly isUnreceived?: true
}

/** A timer that a step has set, with the commands that it sends. */
export interface StoryTimer {
  readonly name: string
  /** ISO 8601. @format date-time */
  readonly due: string
  readonly state: 'waits' | 'fired' | 'cancelled'
  readonly commands: readonly Pick<StoryCommand, 'aggregate' | 'command'>[]
}

/** A step or a wait that a run of a workflow has begun. A command appears only while it cannot be delivered. */
export interface StoryCall {
  readonly name: string
  readonly kind: 'step' | 'send' | 'wait' | 'sleep'
  /** `abandoned`: the run has ended first. */
  readonly state: 'waits' | 'done' | 'failed' | 'timedOut' | 'abandoned'
  /** ISO 8601. @format date-time */
  readonly endedAt: string | null
  /** ISO 8601: the end of a wait or a sleep, or the next attempt of a failing step. @format date-time */
  readonly due: string | null
  /** The failed attempts. The first few are recorded only when the call ends. @count */
  readonly attempts: number
  /** The last error. */
  readonly reason: string | null
}

/** An event, process step or refusal in a story. */
export interface StoryBox {
  /** The id of the event or process step. */
  readonly id: string
  /** An index into `lanes`. @count */
  readonly lane: number
  /** ISO 8601. @format date-time */
  readonly time: string
  /**
   * `event`: an aggregate emitted an event. `step`: a process received an input. `refusal`: an aggregate refused a
   * command.
   */
  readonly kind: 'event' | 'step' | 'refusal'
  /** The event type. For a step, the type of its input or the timer's name. For a refusal, the command type. */
  readonly title: string
  /** The event's data. */
  readonly data: unknown
  /** The id of the event that the process manager received. The box of that event may be absent. */
  readonly told: string | null
  /** The id of the box that caused this one: a step that sent the command, or an event that a handler reacted to. */
  readonly because: string | null
  /** Why a command was refused, or a step failed. */
  readonly reason: string | null
  /** The commands that the process manager decided in this step. */
  readonly commands: readonly StoryCommand[]
  /** The timers that this step set, with their commands. */
  readonly timers: readonly StoryTimer[]
  /** True if the process instance has ended. */
  readonly isEnd: boolean
  /** The reason of the operator who ended the instance in this step. */
  readonly endReason?: string
  /** True if a timer triggered this step. */
  readonly isTimer: boolean
  /** Set if this step is a turn of a workflow's run. */
  readonly calls?: readonly StoryCall[]
  /** Set if this turn has stopped its run, and the run has not continued. `reason` says why. */
  readonly isStopped?: true
}

/** The causal trace of a business case. */
export interface Story {
  /** The subject of the story, as it was identified. */
  readonly about: {
    readonly kind: 'aggregate' | 'event' | 'command' | 'correlation'
    readonly id: string
  }
  readonly lanes: readonly StoryLane[]
  /** In causal order: no effect precedes its cause. */
  readonly boxes: readonly StoryBox[]
  /** Everything that is pending, with what needs an operator last. Nodes of release 0.13.0 omit it. */
  readonly waits?: readonly StoryWait[]
  /** What the story omits, and why. */
  readonly notes: readonly string[]
  /** Set while the search for the commands of handlers and other clients is unfinished. A repeat shows what it has found since. */
  readonly isSearching?: boolean
}

/** A search result. */
export type Found =
  | { readonly kind: 'aggregate'; readonly aggregate: AggregateKey }
  /** An event and its aggregate. */
  | {
      readonly kind: 'event'
      readonly aggregate: AggregateKey
      /** The id of the event. */
      readonly event: string
    }
  /** An event type. */
  | {
      readonly kind: 'type'
      readonly aggregateType: string
      readonly eventType: string
      /** @count */
      readonly events: number
    }

/** A search returns this many aggregates of each type for an id prefix. */
export const prefixMatchesMax = 50

/** The results of a search. */
export interface FoundList {
  readonly found: readonly Found[]
  /** Aggregates that may exist, but whose partition has no reachable leader. */
  readonly notAsked: readonly AggregateKey[]
  /**
   * ISO 8601: how far back command and correlation ids were searched. Null if the whole history was. @format date-time
   */
  readonly lookedBackTo: string | null
}

/** Removes the results that the caller may not read. */
export const visibleFound = (
  list: FoundList,
  maySee: (about: { readonly type: string; readonly id?: string }) => boolean,
): FoundList => ({
  ...list,
  found: list.found.filter(one => maySee('aggregate' in one ? one.aggregate : { type: one.aggregateType })),
  notAsked: list.notAsked.filter(maySee),
})

/** Describes a call of the turn `box`, as in `step scan: done after 2 s`. `clock` formats a time for the reader. */
export function describeCall(call: StoryCall, box: StoryBox, clock: (time: string) => string): string {
  const { name, kind, state, endedAt, due, attempts, reason } = call
  const what = { step: `step ${name}`, send: `command ${name}`, wait: `wait for ${name}`, sleep: name }[kind]
  const error = reason === null ? '' : `: ${reason}`
  if (endedAt !== null) {
    const outcome = state === 'timedOut' ? 'timed out' : state
    const retried = state === 'done' && attempts > 0 ? `, at attempt ${attempts + 1}` : ''
    return `${what}: ${outcome} after ${formatDuration(Date.parse(endedAt) - Date.parse(box.time))}${retried}${error}`
  }
  if (due === null) return `${what}: unfinished since ${clock(box.time)}`
  if (attempts === 0) return `${what}: until ${clock(due)}`
  return `${what}: attempt ${attempts + 1} is due at ${clock(due)}, after a failure${error}`
}

/** A node of release 0.13.0 sends no `waits`, so they are taken from the boxes. */
export function waitsOf({ waits, boxes, lanes }: Story): readonly StoryWait[] {
  if (waits !== undefined) return waits
  return boxes.flatMap(box => {
    const { name = '', aggregate } = lanes[box.lane] ?? {}
    return waitsInBox(box, { kind: 'process', name, instance: aggregate?.id ?? null })
  })
}

/** Returns the timers and the commands of a step that are still pending. */
export const waitsInBox = (
  { timers, commands, time }: Pick<StoryBox, 'timers' | 'commands' | 'time'>,
  owner: StoryWait['owner'],
): readonly StoryWait[] => [
  ...timers.flatMap(({ state, ...timer }) =>
    state === 'waits' ? storyWait({ owner, kind: 'timer', ...timer }) : [],
  ),
  ...commands.flatMap(({ state, command, aggregate }) =>
    state === 'waits'
      ? storyWait({ owner, kind: 'send', name: sendName(command, aggregate), aggregate, since: time })
      : [],
  ),
]

/** Names a command as a workflow does. */
export const sendName = (command: string, target: AggregateKey): string =>
  `${command} ${aggregateName(target)}`

/** Summarises the latest event, what has gone wrong, and what is pending. `clock` formats a time for the reader. */
export function summarizeStory(story: Story, clock: (time: string) => string): readonly string[] {
  const { boxes, lanes, about } = story
  const own = boxes.filter(
    ({ lane, kind }) => kind !== 'step' && (about.kind !== 'aggregate' || lanes[lane]?.name === about.id),
  )
  const last = own.at(-1)
  const waits = waitsOf(story)
  const isListed = ({ command, aggregate }: StoryCommand): boolean =>
    waits.some(({ state, name }) => state === 'refused' && name === sendName(command, aggregate))
  const refused = boxes
    .flatMap(({ commands }) => commands)
    .filter(one => one.state === 'refused' && (one.isUnreceived === true || !isListed(one)))
  return [
    ...(last === undefined
      ? []
      : [
          `Last activity at ${clock(last.time)}: ${last.title}${last.reason === null ? '' : `, refused: ${last.reason}`}.`,
        ]),
    ...refused.map(
      one =>
        `${aggregateName(one.aggregate)} refused ${one.command}: ${one.reason ?? 'no reason was recorded'}.${one.isUnreceived ? ' The instance ended without receiving the rejection.' : ''}`,
    ),
    ...boxes.flatMap(({ lane, calls, isEnd, reason }) => {
      const run = lanes[lane]?.aggregate
      return run && calls && isEnd && reason !== null
        ? `The run ${aggregateName(run)} has failed: ${reason}.`
        : []
    }),
    ...waits.flatMap(wait => linesOfWait(wait, clock)),
  ]
}

const withoutReasons = ({ calls = [], ...box }: StoryBox): StoryBox => ({
  ...withoutReason(box),
  // The name of a command reveals its target.
  calls: calls.filter(({ kind }) => kind !== 'send').map(withoutReason),
})

interface WaitAccess {
  maySee(aggregate: AggregateKey): boolean
  /** Whether the caller may see the instance at all, and whether its steps. */
  instance(key: AggregateKey): 'none' | 'outline' | 'steps'
  readonly mayReadStatus: boolean
}

/** Returns what the caller may see of a wait, or nothing. */
function visibleWait(wait: StoryWait, access: WaitAccess): readonly StoryWait[] {
  const { owner, kind, aggregate, behind, state } = wait
  const { maySee } = access
  const instance =
    owner.instance === null ? 'none' : access.instance({ type: owner.name, id: owner.instance })
  const commands = wait.commands.filter(one => maySee(one.aggregate))
  const isVisible =
    (aggregate === null ? kind !== 'send' || instance === 'steps' : maySee(aggregate)) &&
    (kind === 'event' || owner.instance === null || instance !== 'none') &&
    (commands.length > 0 || wait.commands.length === 0)
  if (!isVisible) return []
  const blocker = behind === null ? undefined : parseEventId(behind)?.aggregate
  const seen = { ...wait, commands, ...(blocker && !maySee(blocker) && { behind: null, resolve: null }) }
  // An error can quote whatever the code has read. `status` shows those of handlers and process managers too.
  const mayReadReason =
    owner.kind === 'workflow' && kind !== 'event'
      ? instance === 'steps'
      : access.mayReadStatus || state === 'refused' || state === 'unknown'
  return [mayReadReason ? seen : withoutReason(seen)]
}

/** Removes the events that the caller may not read, and the steps that refer to them. */
export function visibleStory(
  story: Story,
  maySee: (aggregate: AggregateKey) => boolean,
  may: (verb: 'status') => boolean = () => false,
): Story {
  const maySeeInput = ({ told }: StoryBox): boolean => {
    const source = told === null ? null : parseEventId(told)
    return source === null || maySee(source.aggregate)
  }
  const maySeeSteps = (lane: number): boolean => {
    const aggregate = story.lanes[lane]?.aggregate
    return aggregate !== undefined && maySee({ ...aggregate, type: processPrefix + aggregate.type })
  }
  const isVisible = story.lanes.map(({ kind, aggregate }, lane) => {
    if (kind !== 'process') return maySee(aggregate)
    // Timers and refusals reveal no event. They are visible to callers who may read any event that the instance
    // received.
    const withInput = story.boxes.filter(box => box.lane === lane && box.told !== null)
    if (withInput.length > 0) return withInput.some(maySeeInput)
    // The story of an instance can be requested without knowing any of its events.
    return !story.about.id.startsWith(processPrefix) || maySeeSteps(lane)
  })
  // A step reveals its input event, and its commands reveal their targets.
  const boxes = story.boxes
    .filter(box => isVisible[box.lane] === true && maySeeInput(box))
    // The errors of a run can quote anything that its code has read.
    .map(box => (box.calls === undefined || maySeeSteps(box.lane) ? box : withoutReasons(box)))
    .map(box => ({
      ...box,
      commands: box.commands.filter(({ aggregate }) => maySee(aggregate)),
      timers: box.timers
        // A timer without commands calls its process again.
        .filter(
          ({ commands }) => commands.length === 0 || commands.some(({ aggregate }) => maySee(aggregate)),
        )
        .map(timer => ({ ...timer, commands: timer.commands.filter(({ aggregate }) => maySee(aggregate)) })),
    }))
  const instance: WaitAccess['instance'] = ({ type, id }) => {
    if (maySee({ type: processPrefix + type, id })) return 'steps'
    const isOwn = ({ kind, aggregate }: StoryLane): boolean =>
      kind === 'process' && aggregate.type === type && aggregate.id === id
    return isVisible[story.lanes.findIndex(isOwn)] === true ? 'outline' : 'none'
  }
  const access = { maySee, instance, mayReadStatus: may('status') }
  const waits = story.waits && { waits: story.waits.flatMap(wait => visibleWait(wait, access)) }
  const hidden = story.boxes.length - boxes.length
  if (hidden === 0) return { ...story, ...waits, boxes }
  const used = [...new Set(boxes.map(({ lane }) => lane))].toSorted((a, b) => a - b)
  const notes = [
    ...story.notes,
    `Hidden steps: ${hidden}. They concern aggregates whose events you may not read.`,
  ]
  return {
    ...story,
    ...waits,
    lanes: story.lanes.filter((_, index) => used.includes(index)),
    boxes: boxes.map(box => ({ ...box, lane: used.indexOf(box.lane) })),
    notes,
  }
}
