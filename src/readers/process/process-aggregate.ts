// Each process instance is an aggregate, in the partition of its correlation id. Each input becomes one event, a step,
// that holds the new state and the actions, so no decision is ever made twice.
import type { AnyAggregate } from '../../core/aggregate.ts'
import { isPromise } from '../../core/check-definition.ts'
import type { Command, CommandContext } from '../../core/command.ts'
import type { DomainEvent, EventEnvelope } from '../../core/event.ts'
import { type EventLocator, partIn } from '../../core/record.ts'
import { forgottenEventType, processPrefix } from '../../core/system-types.ts'
import { requireLevel } from './action-level.ts'
import {
  type Actions,
  type Firing,
  noActions,
  type ProcessAction,
  type Send,
  sortActions,
} from './actions.ts'
import type { AnyProcess, ProcessReaction, ProcessRejection } from './define-process.ts'
import {
  applyTimers,
  fireTimer,
  type InstanceTimers,
  type StoredTimer,
  setTimers,
  storedSend,
  withoutTarget,
} from './instance-timers.ts'
import { checkStepSize } from './step-size.ts'

/** The inputs of an instance, as commands. */
export type InstanceCommand =
  /** `isLate` marks a backfilled event, which arrives after later ones. */
  | Command<'React', EventInput<EventEnvelope> & { readonly isLate?: boolean }>
  | Command<
      'Rejected',
      {
        readonly rejection: ProcessRejection
        readonly commandId: string
        /** The sequence of the step that decided the command. Earlier releases omit it. */
        readonly step?: number
        /** The command's number within its step. */
        readonly ordinal?: number
        /** Names the schedule that sent the command, if its target has ended or was deleted. */
        readonly orphanedSchedule?: string
      }
    >
  /** `event` is set for a timer that calls `react` again. Its data may have been erased since. */
  | Command<
      'Fire',
      { readonly name: string; readonly setBy: number } & Partial<EventInput<EventEnvelope> & Firing>
    >
  /** Parks an event that the instance failed at. All later inputs wait behind it. */
  | Command<
      'PutAside',
      EventInput<Pick<EventEnvelope, 'id' | 'type' | 'aggregate' | 'sequence'>> & { readonly why: ParkReason }
    >
  /** Drops the first waiting input. */
  | Command<'PassOver', object>
  | Command<'Unlisted', Unlisted>
  /** Adopts an instance of another process, unless this instance has already received an input. */
  | Command<'TakeOver', TakenOver>

type DataOf<Type> = Extract<InstanceCommand, { readonly type: Type }>['data']

interface EventInput<Event> {
  readonly event: Event
  /** The part number, if upcasting splits the stored event. */
  readonly part?: number
}

/** The state and timers of a removed process's instance. */
export type TakenOver = Pick<Reacted, 'state' | 'timers'>

/** Marks a delayed input with the step that parked it. Delivering it a second time has no effect. */
interface Waited {
  readonly waited?: number
  /** Set if another part of the same event follows, because upcasting has split it since it was parked. */
  readonly hasMore?: true
}

/** The reason why an event was parked. */
export interface ParkReason {
  readonly code: string
  readonly message: string
}

/** A reference to an input that is delivered later. It is not a copy, so erasure also applies here. */
export type Waiting =
  | ({ readonly type: 'event' } & EventLocator)
  | { readonly type: 'rejection'; readonly sentBy: number; readonly ordinal: number }
  | { readonly type: 'timer'; readonly name: string; readonly setBy: number }

/** The event type of an instance's steps. */
export const reactedType = 'Reacted'

/**
 * Records that something needs an operator but the list of refused commands was full. It is not a step. The item is
 * retried and listed later.
 */
export const unlistedType = 'Unlisted'

/** Identifies a command of a step, or the event parked in it. */
export interface Unlisted {
  readonly step: number
  readonly ordinal: number
}

/** The stored data of a step. Empty fields are omitted. */
export interface Reacted {
  readonly input:
    | { readonly type: 'event'; readonly id: string; readonly event: string }
    | { readonly type: 'rejection'; readonly commandId: string; readonly code: string }
    | { readonly type: 'timer'; readonly name: string; readonly setBy: number }
    /** A waiting input had no effect, or was dropped. */
    | { readonly type: 'none' }
  /** Set if the input must wait, because it or an earlier one was parked. */
  readonly waits?: Waiting
  /** Set if the input was parked in this step and waits for an operator. */
  readonly why?: ParkReason
  /** Set if the first waiting input is done. It names the next one, or is null if there is none. */
  readonly next?: QueuedInput | null
  /** Omitted if the state is unchanged. */
  readonly state?: unknown
  readonly sends?: readonly Pick<Send, 'aggregate' | 'command'>[]
  /** The timers set in this step. */
  readonly timers?: readonly StoredTimer[]
  /** Past dates for which no timer was set, in ISO 8601. */
  readonly over?: readonly string[]
  /** The dates in `over` that exceeded a limit which the process chose. Earlier releases omit it. */
  readonly overLimit?: readonly string[]
  /** The due date, in ISO 8601, if the timer of this step was skipped because of `skipAfter`. */
  readonly skipped?: string
  /** The names of cancelled timers. */
  readonly cancelled?: readonly string[]
  readonly ended?: true
}

interface Step {
  readonly type: string
  readonly data: Reacted
}

/** A waiting input and the step that queued it. */
export type QueuedInput = Waiting & { readonly step: number }

export interface InstanceState {
  /** The user-defined state. */
  readonly state: unknown
  /** The sequence of the last event. Every step is one event. */
  readonly sequence: number
  readonly timers: InstanceTimers
  readonly ended: boolean
  /** The sequence of the step that restarted the instance after its end, if any. */
  readonly restartedBy?: number
  /** The inputs that wait, in order, starting with the parked one. Omitted if there are none. */
  readonly waiting?: readonly QueuedInput[]
}

export const instanceType = (process: string): string => `${processPrefix}${process}`

/** Returns the process that an aggregate type belongs to, or undefined for other types. */
export const processOf = (aggregateType: string): string | undefined =>
  aggregateType.startsWith(processPrefix) ? aggregateType.slice(processPrefix.length) : undefined

/** States are small, and most instances have few steps. */
const snapshotEvery = 50
/** Beyond this limit, further inputs fail and are retried at their source. */
const waitingMax = 1000

/** `level` returns the cluster's level, for which newer kinds of timers wait. By default, all are allowed. */
export function processAggregate(
  process: AnyProcess,
  { level = () => Number.POSITIVE_INFINITY }: { readonly level?: (() => number) | undefined } = {},
): AnyAggregate {
  return {
    type: instanceType(process.name),
    // The code of the process may change while the node runs.
    get emptyState(): InstanceState {
      return { state: process.emptyState, sequence: 0, timers: {}, ended: false }
    },
    snapshotEvery,
    handle,
    apply: applyStep,
  }

  function handle(instance: InstanceState, command: InstanceCommand, context?: Pick<CommandContext, 'time'>) {
    if (command.type === 'Unlisted') return { type: unlistedType, data: command.data }
    if (command.type === 'TakeOver')
      return instance.sequence > 0
        ? []
        : { type: reactedType, data: { input: { type: 'none' }, ...command.data } }
    const timeMs = context === undefined ? 0 : Date.parse(context.time)
    const { waiting: [first, second = null] = [] } = instance
    const { waited, hasMore } = command.data as Waited
    if (waited === undefined) {
      if (first === undefined && command.type !== 'PutAside') return decide(instance, command, timeMs)
      return wait(instance, command)
    }
    if (first?.step !== waited) return []
    const result = decide(instance, command, timeMs)
    if (hasMore === true) return result
    const nothing: Reacted = { input: { type: 'none' }, ...(instance.ended ? { ended: true } : {}) }
    const data = 'data' in result ? result.data : nothing
    return { type: reactedType, data: { ...data, next: second } }
  }

  function decide(instance: InstanceState, command: InstanceCommand, timeMs: number): Step | readonly [] {
    if (instance.ended) return command.type === 'React' ? reactAfterEnd(instance, command.data, timeMs) : []
    switch (command.type) {
      case 'React': {
        const { event } = command.data
        const about = referenceTo(command.data)
        return step(instance, inputOf(event), process.react(instance.state, event), timeMs, about)
      }
      case 'Rejected':
        return reactToRejection(instance, command.data, timeMs)
      case 'Fire':
        return fire(instance, command.data, timeMs)
      default:
        return []
    }
  }

  function reactToRejection(
    instance: InstanceState,
    { rejection, commandId, step: decidedBy, orphanedSchedule }: DataOf<'Rejected'>,
    timeMs: number,
  ): Step | readonly [] {
    // The command predates the instance's restart.
    if (decidedBy !== undefined && decidedBy < (instance.restartedBy ?? 0)) return []
    const input = { type: 'rejection', commandId, code: rejection.code } as const
    const decided = step(instance, input, process.rejected?.(instance.state, rejection), timeMs)
    if (orphanedSchedule === undefined || decidesOn(decided, orphanedSchedule)) return decided
    const rest = withoutTarget(instance.timers, orphanedSchedule, rejection.aggregate, timeMs)
    if (rest === undefined) return decided
    if (rest.sends.length > 0) return withTimer(decided, rest)
    const { cancelled = [] } = decided.data
    return { ...decided, data: { ...decided.data, cancelled: [...cancelled, orphanedSchedule] } }
  }

  function fire(instance: InstanceState, due: DataOf<'Fire'>, timeMs: number): Step | readonly [] {
    const { name, event, scheduledFor = new Date(timeMs).toISOString() } = due
    const fired = fireTimer(instance.timers, due, timeMs)
    // The timer was cancelled or replaced, which is final.
    if (fired === undefined) return []
    const { timer, next, skipped } = fired
    const input = { type: 'timer', name, setBy: timer.setBy } as const
    if (skipped !== undefined) return withTimer({ type: reactedType, data: { input, skipped } }, next)
    const sending: Step = { type: reactedType, data: { input, sends: timer.sends } }
    if (timer.again === undefined) return withTimer(sending, next)
    if (event === undefined || event.type === forgottenEventType) return sending
    // If `react` sets the schedule again with `keep`, it continues with the occurrence after this one.
    const timers = applyTimers(instance.timers, withTimer(sending, next).data, instance.sequence + 1)
    const reaction = process.react(instance.state, event, name, { scheduledFor })
    const about = referenceTo({ ...due, event })
    const asked = step(
      { ...instance, timers: { ...instance.timers, ...timers } },
      input,
      reaction,
      timeMs,
      about,
    )
    return decidesOn(asked, name) ? asked : withTimer(asked, next)
  }

  function reactAfterEnd(
    instance: InstanceState,
    result: DataOf<'React'>,
    timeMs: number,
  ): Step | readonly [] {
    const { event, isLate } = result
    // The end is permanent, so a retry gets the same result without a record.
    if (process.restartOn === undefined) return []
    // The event is recorded, or a redelivery after a crash could reach the restarted instance.
    if (isLate === true || !process.restartOn(event))
      return { type: reactedType, data: { input: inputOf(event), ended: true } }
    const reaction = process.react(process.emptyState, event)
    const { type, data } = step(instance, inputOf(event), reaction, timeMs, referenceTo(result))
    // The state is always recorded, or the state from before the restart would survive.
    return { type, data: { ...data, state: 'state' in data ? data.state : process.emptyState } }
  }

  /** Builds a step. `timeMs` is its time, which only dates need. `event` is its input event; a rejection has none. */
  function step(
    instance: InstanceState,
    input: Reacted['input'],
    reaction: ProcessReaction<unknown>,
    timeMs: number,
    event?: EventLocator,
  ): Step {
    const { state, actions } = normalizeReaction(reaction)
    if (event === undefined && actions.timers.some(({ again }) => again === true))
      throw new Error('again() can only be used in react, because a rejection has no event to deliver again')
    for (const timer of actions.timers) requireLevel(timer, level())
    const data: Reacted = {
      input,
      ...(state === undefined ? {} : { state }),
      ...(actions.sends.length === 0 ? {} : { sends: actions.sends.map(storedSend) }),
      ...setTimers(instance, actions, timeMs, event),
      ...(actions.ends ? { ended: true as const } : {}),
    }
    checkStepSize(data, actions)
    return { type: reactedType, data }
  }
}

/** Whether the step ends the instance, or sets or cancels this timer. */
const decidesOn = ({ data: { ended, timers = [], cancelled = [] } }: Step, name: string): boolean =>
  ended === true || cancelled.includes(name) || timers.some(timer => timer.name === name)

const withTimer = (step: Step, timer: StoredTimer | undefined): Step =>
  timer === undefined
    ? step
    : { ...step, data: { ...step.data, timers: [...(step.data.timers ?? []), timer] } }

/** Returns the stored reference to an event that is delivered later. */
const referenceTo = ({
  event: { aggregate, sequence },
  part,
}: EventInput<Pick<EventEnvelope, 'aggregate' | 'sequence'>>): EventLocator => ({
  aggregate,
  sequence,
  ...partIn({ part }),
})

const inputOf = ({ id, type }: Pick<EventEnvelope, 'id' | 'type'>): Reacted['input'] => ({
  type: 'event',
  id,
  event: type,
})

function wait({ waiting = [] }: InstanceState, command: InstanceCommand): Step | readonly [] {
  if (waiting.length >= waitingMax)
    throw new Error(`${waitingMax} events and timers are waiting behind a parked event: retry or drop it`)
  const data = waitingStep(command)
  return data === undefined ? [] : { type: reactedType, data }
}

function waitingStep({ type, data }: InstanceCommand): Reacted | undefined {
  switch (type) {
    case 'React':
    case 'PutAside': {
      const why = 'why' in data ? { why: data.why } : {}
      return { input: inputOf(data.event), waits: { type: 'event', ...referenceTo(data) }, ...why }
    }
    case 'Rejected': {
      const { commandId, rejection, step: sentBy = 0, ordinal = 0 } = data
      const input = { type: 'rejection', commandId, code: rejection.code } as const
      return { input, waits: { type: 'rejection', sentBy, ordinal } }
    }
    case 'Fire': {
      const timer = { type: 'timer', name: data.name, setBy: data.setBy } as const
      return { input: timer, waits: timer }
    }
    case 'PassOver':
    case 'TakeOver':
    case 'Unlisted':
      return undefined
  }
}

/** Throws if the value is not a valid reaction. */
function normalizeReaction(reaction: unknown): {
  readonly state: unknown
  readonly actions: Actions
} {
  if (reaction === undefined || reaction === null) return { state: undefined, actions: noActions }
  if (Array.isArray(reaction)) return { state: undefined, actions: sortActions(reaction) }
  if (typeof reaction !== 'object' || isPromise(reaction))
    throw new Error('it returned no reaction; allowed: { state?, do? }, a list of actions, or nothing')
  const { state, do: actions, ...rest } = reaction as { state?: unknown; do?: readonly ProcessAction[] }
  const unknown = Object.keys(rest)
  if (unknown.length > 0) throw new Error(`it returned ${unknown.join(', ')}; allowed: state, do`)
  return { state, actions: actions === undefined ? noActions : sortActions(actions) }
}

/** Applies a step without the process's code. */
export function applyStep(
  instance: InstanceState,
  { type, data }: DomainEvent<string, Reacted>,
): InstanceState {
  const sequence = instance.sequence + 1
  if (type === unlistedType) return { ...instance, sequence }
  const before = instance.waiting ?? []
  if (data.waits !== undefined)
    return { ...instance, sequence, waiting: [...before, { ...data.waits, step: sequence }] }
  const waiting = data.next === undefined ? before : before.slice(1)
  const restartedBy = instance.ended && data.ended !== true ? sequence : instance.restartedBy
  return {
    state: 'state' in data ? data.state : instance.state,
    sequence,
    timers: applyTimers(instance.timers, data, sequence),
    ended: data.ended ?? false,
    ...(waiting.length === 0 ? {} : { waiting }),
    ...(restartedBy === undefined ? {} : { restartedBy }),
  }
}
