// Each process instance is an aggregate, in the partition of its correlation id. Each input becomes one event, a step,
// that holds the new state and the actions, so no decision is ever made twice.
import type { AnyAggregate } from '../../core/aggregate.ts'
import { isPromise } from '../../core/check-definition.ts'
import type { Command, CommandContext } from '../../core/command.ts'
import type { DomainEvent, EventEnvelope } from '../../core/event.ts'
import { type EventLocator, partIn } from '../../core/record.ts'
import { forgottenEventType, processPrefix } from '../../core/system-types.ts'
import { type Actions, type After, noActions, type ProcessAction, type Send, sortActions } from './actions.ts'
import type { AnyProcess, ProcessReaction, ProcessRejection } from './define-process.ts'
import { nextOccurrence, type Schedule } from './schedule.ts'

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
      }
    >
  /** `event` is set for a timer that calls `react` again. Its data may have been erased since. */
  | Command<'Fire', { readonly name: string; readonly setBy: number } & Partial<EventInput<EventEnvelope>>>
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

/**
 * A recurring timer. `turnMs` is its next occurrence, from which the following one is computed regardless of the clock.
 */
interface Repeated {
  readonly schedule: Schedule
  readonly turnMs: number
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
  readonly timers?: readonly {
    readonly name: string
    readonly delayMs: number
    /** Set for a date. See {@link PendingTimer}. */
    readonly dated?: true
    readonly every?: Repeated
    /** The event with which `react` is called again. */
    readonly again?: EventLocator
    readonly sends: readonly Pick<Send, 'aggregate' | 'command'>[]
  }[]
  /** Past dates for which no timer was set, in ISO 8601. */
  readonly over?: readonly string[]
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
  /** The pending timers by name. */
  readonly timers: Readonly<
    Record<
      string,
      {
        readonly setBy: number
        readonly sends: readonly Pick<Send, 'aggregate' | 'command'>[]
        readonly every?: Repeated
        readonly again?: EventLocator
      }
    >
  >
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
/** If two leaders' clocks differ by more, one of them was wrong. */
const clocksApartMsMax = 3_600_000

/** `canRepeat` guards recurring timers, which earlier releases would fire only once. */
export function processAggregate(
  process: AnyProcess,
  { canRepeat = () => true }: { readonly canRepeat?: () => boolean } = {},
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
    const result = decideUnchecked(instance, command, timeMs)
    const isNew = ({ every, again }: NonNullable<Reacted['timers']>[number]): boolean =>
      every !== undefined || again !== undefined
    if ('data' in result && result.data.timers?.some(isNew) === true && !canRepeat())
      throw new Error(
        'every(…) and again() have to wait until all members run 0.4.0, and the level of the cluster has risen',
      )
    return result
  }

  function decideUnchecked(
    instance: InstanceState,
    command: InstanceCommand,
    timeMs: number,
  ): Step | readonly [] {
    if (instance.ended) return command.type === 'React' ? reactAfterEnd(instance, command.data, timeMs) : []
    switch (command.type) {
      case 'React': {
        const { event } = command.data
        const about = referenceTo(command.data)
        return step(instance, inputOf(event), process.react(instance.state, event), timeMs, about)
      }
      case 'Rejected': {
        const { rejection, commandId, step: decidedBy } = command.data
        // The command predates the instance's restart.
        if (decidedBy !== undefined && decidedBy < (instance.restartedBy ?? 0)) return []
        const input = { type: 'rejection', commandId, code: rejection.code } as const
        return step(instance, input, process.rejected?.(instance.state, rejection), timeMs)
      }
      case 'Fire': {
        const { name, setBy, event } = command.data
        const timer = instance.timers[name]
        // The timer was cancelled or replaced, which is final.
        if (timer?.setBy !== setBy) return []
        const { sends, every, again } = timer
        const next = every && {
          name,
          sends,
          dated: true as const,
          ...(again === undefined ? {} : { again }),
          ...nextOccurrenceOf(every.schedule, timeMs, every.turnMs),
        }
        const input = { type: 'timer', name, setBy } as const
        if (again === undefined || event === undefined || event.type === forgottenEventType)
          return {
            type: reactedType,
            data: { input, sends, ...(next === undefined || again !== undefined ? {} : { timers: [next] }) },
          }
        const about = referenceTo({ ...command.data, event })
        const asked = step(instance, input, process.react(instance.state, event, name), timeMs, about)
        const { timers = [], cancelled = [], ended } = asked.data
        const isOver = ended || cancelled.includes(name) || timers.some(one => one.name === name)
        return next === undefined || isOver
          ? asked
          : { ...asked, data: { ...asked.data, timers: [...timers, next] } }
      }
      default:
        return []
    }
  }

  function reactAfterEnd(
    instance: InstanceState,
    result: Extract<InstanceCommand, { type: 'React' }>['data'],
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
}

/**
 * `lastMs` is the previous occurrence. A slightly slow clock must not repeat it, and a clock that was far ahead must
 * not stall the schedule.
 */
const nextOccurrenceOf = (schedule: Schedule, timeMs: number, lastMs: number) => {
  const fromMs = lastMs - timeMs > clocksApartMsMax ? timeMs : lastMs
  const turnMs = nextOccurrence(schedule, Math.max(timeMs, fromMs), fromMs)
  return { delayMs: turnMs - timeMs, every: { schedule, turnMs } }
}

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
    throw new Error(`${waitingMax} events and timers wait behind one that was put aside: retry or drop it`)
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
    throw new Error('again() is for react: a rejection has no event with which it could be asked again')
  const sequence = instance.sequence + 1
  const isOver = ({ moment }: After): boolean => moment !== undefined && moment.atMs + moment.lateMs < timeMs
  const over = actions.timers.filter(isOver)
  const timers = actions.timers.flatMap((timer, ordinal) => {
    const { name, delayMs, moment, every, sends, again } = timer
    if (isOver(timer)) return []
    return {
      // User-defined names cannot have this form, so there are no collisions.
      name: name ?? `#${sequence}.${ordinal}`,
      // Earlier releases support only delays.
      delayMs: moment === undefined ? delayMs : Math.max(0, moment.atMs - timeMs),
      ...(every === undefined ? {} : nextOccurrenceOf(every, timeMs, timeMs)),
      ...(moment === undefined && every === undefined ? {} : { dated: true as const }),
      ...(again === undefined || event === undefined ? {} : { again: event }),
      sends: sends.map(bare),
    }
  })
  // A new date replaces the earlier timer, even if the date has passed.
  const replaced = over.flatMap(({ name }) => name ?? [])
  const cancelled = actions.ends
    ? Object.keys(instance.timers)
    : [...new Set([...actions.cancelled, ...replaced])].filter(isSet)
  const data: Reacted = {
    input,
    ...(state === undefined ? {} : { state }),
    ...(actions.sends.length === 0 ? {} : { sends: actions.sends.map(bare) }),
    ...(timers.length === 0 ? {} : { timers }),
    ...(cancelled.length === 0 ? {} : { cancelled }),
    ...(over.length === 0
      ? {}
      : { over: over.map(({ moment }) => new Date(moment?.atMs ?? 0).toISOString()) }),
    ...(actions.ends ? { ended: true as const } : {}),
  }
  return { type: reactedType, data }

  function isSet(name: string): boolean {
    return Object.hasOwn(instance.timers, name)
  }
}

const bare = ({ aggregate, command }: Send): Pick<Send, 'aggregate' | 'command'> => ({ aggregate, command })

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
  const timers = { ...instance.timers }
  for (const name of data.cancelled ?? []) delete timers[name]
  if (data.input.type === 'timer') delete timers[data.input.name]
  for (const { name, sends, every, again } of data.timers ?? [])
    timers[name] = {
      setBy: sequence,
      sends,
      ...(every === undefined ? {} : { every }),
      ...(again === undefined ? {} : { again }),
    }
  const restartedBy = instance.ended && data.ended !== true ? sequence : instance.restartedBy
  return {
    state: 'state' in data ? data.state : instance.state,
    sequence,
    timers,
    ended: data.ended ?? false,
    ...(waiting.length === 0 ? {} : { waiting }),
    ...(restartedBy === undefined ? {} : { restartedBy }),
  }
}
