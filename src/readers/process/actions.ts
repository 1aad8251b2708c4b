// The actions that a process manager can take in response to an input: send commands, set or cancel timers, and end.

import type { AnyAggregate } from '../../core/aggregate/aggregate.ts'
import type { CommandNamed } from '../../core/aggregate/aggregate-types.ts'
import type { AggregateKey, Command } from '../../core/aggregate/command.ts'
import { checkAggregateKey, checkName } from '../../core/aggregate/names.ts'
import { isSystemType, systemPrefix } from '../../core/aggregate/system-types.ts'
import { checkOptionNames, type FieldNames, refuseUnknownFields } from '../../core/code/unknown-fields.ts'
import { GlynError } from '../../core/errors.ts'
import type { EventEnvelope } from '../../core/events/event.ts'
import { type Duration, durationMs, parseDelay } from '../../core/text/delay.ts'
import { showValue } from '../../core/text/format.ts'
import { checkMoment, type Moment, momentText, statesOffset } from '../../time/moment.ts'
import { parseSchedule, type Schedule, type ScheduleDay } from './schedule.ts'
import { checkTimeZone, toUtc } from './time-zone.ts'

/** A command to an aggregate. */
export interface Send {
  readonly type: 'send'
  readonly aggregate: AggregateKey
  readonly command: Command
}

/** A timer. It sends commands after a delay or at a date, unless it is cancelled first. */
export interface After {
  readonly type: 'after'
  /** The delay from when the process receives the event. It is 0 if `moment` is set. */
  readonly delayMs: number
  /** The due date, and how far it may be in the past when the timer is set. */
  readonly moment?: { readonly atMs: number; readonly lateMs: number }
  /** Set if the caller chose `lateMs`. Otherwise that limit applies only to events of the past. */
  readonly hasLateLimit?: true
  /** The time zone that was passed to `at`. */
  readonly timeZone?: string
  /** The timer is skipped if it would fire more than this long after it was due. */
  readonly skipAfterMs?: number
  /** The schedule of a recurring timer. */
  readonly every?: Schedule
  /** Unless it is false, a pending timer with the same name and schedule keeps its next occurrence. */
  readonly keep?: boolean
  /** If set, the schedule fires for every missed occurrence. */
  readonly catchUp?: true
  /** The time from which the schedule's first occurrence is counted, if not from when the process receives the event. */
  readonly sinceMs?: number
  /** The timer's name, or null if it cannot be cancelled individually. */
  readonly name: string | null
  readonly sends: readonly Send[]
  /** If set, the timer calls `react` again instead of sending commands. */
  readonly again?: true
}

/** Makes a timer call `react` again when it is due. Create it with `again`. */
export interface Again {
  readonly type: 'again'
}

/** Cancels a timer. Create it with `cancel`. */
export interface CancelTimer {
  readonly type: 'cancel'
  readonly name: string
}

/** Ends a process instance. Create it with `end`. */
export interface End {
  readonly type: 'end'
}

/** An action of a process manager. Create it with `send`, `after`, `at`, `every`, `cancel` or `end`. */
export type ProcessAction = Send | After | CancelTimer | End

/** The value of `condition && action` if the condition does not hold. It is skipped. */
export type NoAction = false | null | undefined | 0 | ''

/** One action, or a list of them. Each may be conditional, as in `[isDue && send(…)]`. */
export type OneOrMore<Action> = Action | NoAction | readonly (Action | NoAction)[]

/** Returns the actions whose conditions hold. */
export const listOf = <Action>(actions: OneOrMore<Action>): readonly Action[] =>
  (Array.isArray(actions) ? actions : [actions]).filter(Boolean)

/** The commands of a timer. */
export type TimerSends = Send | readonly (Send | NoAction)[]

/** Every timer fires slightly late, so a lower limit would skip timers at random. */
const skipAfterMsMin = 1000
/** The pattern excludes `__proto__`, because timer names are keys in an instance's state. */
const timerNamePattern = /^[A-Za-z0-9][A-Za-z0-9_.-]{0,63}$/

/**
 * Sends a command exactly once, despite restarts and leader changes: `send(member, 'ann', { type: 'Remind', data: { … }
 * })`. With an aggregate definition, the compiler checks the command. With a type name, any command is allowed.
 * `data` defaults to `{}`, so it may be omitted if the command has no required fields.
 */
export function send<Target extends AnyAggregate | string, Type extends string = string>(
  aggregate: Target,
  id: string,
  command: Target extends AnyAggregate
    ? CommandNamed<Target, Type>
    : { readonly type: Type; readonly data?: unknown },
): Send
export function send(
  aggregate: AnyAggregate | string,
  id: string,
  command: { readonly type: string; readonly data?: unknown },
): Send {
  const type = typeof aggregate === 'object' && aggregate !== null ? aggregate.type : aggregate
  checkAggregateKey({ type, id })
  if (isSystemType(type)) {
    throw invalid('send: aggregate type', type, `one that does not begin with ${systemPrefix}`)
  }
  checkName('send: command type', command?.type)
  refuseUnknownFields('a field of a command', command, commandFields)
  return {
    type: 'send',
    aggregate: { type, id },
    command: { type: command.type, data: command.data ?? {} },
  }
}

/**
 * Replaces a timer's commands: `at(visit.remindAt, again(), { name: 'reminder' })`. When the timer is due, `react` is
 * called with the current state, the same event, the timer's name and its {@link Firing}. The code deployed at that time
 * decides.
 */
export const again = (): Again => ({ type: 'again' })

/** Describes the firing of a timer that calls `react` again. */
export interface Firing {
  /**
   * The date for which the timer was scheduled, as ISO 8601 in UTC. It does not depend on when the timer fires. If a
   * schedule fires once for several missed occurrences, it is the first of them.
   */
  readonly scheduledFor: string
}

/** The options of a timer. */
export interface TimerOptions {
  /** Setting a timer with the same name replaces the earlier one. */
  readonly name?: string
  /**
   * Skips the timer if it would fire more than this long after it was due, such as `10m`, for example after downtime. A
   * schedule continues with its next occurrence. If omitted, a timer that was set fires however late.
   */
  readonly skipAfter?: Duration
}

/** The options of a timer that is due at a date. */
export interface DatedTimerOptions extends TimerOptions {
  /**
   * How far the date may be in the past, such as `1h`, when the process receives the event. An older timer is dropped.
   * It defaults to `skipAfter`. Without either, the timer fires however late, unless its event is backfilled or older
   * than the process manager. `forever` fires it then too.
   */
  readonly late?: Duration
}

/** The options of `at`. */
export interface AtOptions extends DatedTimerOptions {
  /**
   * The time zone, such as `Europe/Berlin`, of a string without an offset. It defaults to UTC, and has no effect on a
   * date that has an offset, such as a `Date` or a `Temporal.ZonedDateTime`.
   */
  readonly timeZone?: string
}

/** The options of `every`. */
export interface ScheduleOptions extends TimerOptions {
  readonly name: string
  /** The time zone of a time of day, such as `Europe/Berlin`. It defaults to UTC. */
  readonly timeZone?: string
  /**
   * Limits a time of day to days of the week (`['monday']`) or of the month (`[1, 15]`, `['last']`). A day that a month
   * lacks, such as 31, falls on its last day.
   */
  readonly on?: readonly ScheduleDay[]
  /**
   * By default, a schedule that the instance already has under this name keeps its next occurrence, and only its commands
   * are replaced. `false` restarts it, as in "every hour since the last activity".
   */
  readonly keep?: boolean
  /**
   * Fires once for every missed occurrence, in order, instead of once for all of them. With `skipAfter`, older
   * occurrences are skipped.
   */
  readonly catchUp?: boolean
  /**
   * Counts the first occurrence from when this event happened, instead of from when the process receives it. If a firing
   * replaces a running schedule, only occurrences after that firing count.
   */
  readonly since?: Pick<EventEnvelope, 'time'>
}

const commandFields: FieldNames<Command> = { type: true, data: true }
const timerFields: FieldNames<TimerOptions> = { name: true, skipAfter: true }
const datedFields: FieldNames<DatedTimerOptions> = { ...timerFields, late: true }
const atFields: FieldNames<AtOptions> = { ...datedFields, timeZone: true }
const scheduleFields: FieldNames<ScheduleOptions> = {
  ...timerFields,
  timeZone: true,
  on: true,
  keep: true,
  catchUp: true,
  since: true,
}

/**
 * Sends commands after a delay: `after('15m', send(…), { name: 'payment' })`. The timer is stored with the process
 * state. The delay starts when the process receives the event or, with `since: event`, when the event happened.
 */
export function after(
  delay: Duration,
  sends: TimerSends | Again,
  options: TimerOptions | (DatedTimerOptions & { readonly since: Pick<EventEnvelope, 'time'> }) = {},
): After {
  const delayMs = parseDelay(delay)
  if (!('since' in options)) {
    // `late` has no effect here, so the message must say why it is unknown.
    checkOptionNames('late' in options ? 'after without since' : 'after', options, {
      ...timerFields,
      since: true,
    })
    return timer('after', { delayMs }, sends, options)
  }
  checkOptionNames('after', options, { ...datedFields, since: true })
  const sinceMs = checkMoment('after: since', options.since?.time, 'an event')
  return timer('after', dated('after', sinceMs + delayMs, options), sends, options)
}

/**
 * Sends commands at a date: `at(visit.remindAt, send(…), { name: 'reminder' })`. A date without an offset is in
 * `timeZone`, or else UTC. If the date has already passed, the timer fires at once, unless `late` limits that.
 */
export function at(moment: Moment, sends: TimerSends | Again, options: AtOptions = {}): After {
  checkOptionNames('at', options, atFields)
  const text = momentText(moment)
  const atMs = checkMoment(
    'at: the date',
    text,
    'a valid Date, a Temporal date, or a string such as 2026-12-24T18:00:00Z',
  )
  const { timeZone } = options
  if (timeZone === undefined) return timer('at', dated('at', atMs, options), sends, options)
  checkTimeZone('at', timeZone)
  if (statesOffset(String(text))) return timer('at', dated('at', atMs, options), sends, options)
  return { ...timer('at', dated('at', toUtc(timeZone, atMs), options), sends, options), timeZone }
}

/**
 * Sends commands on a recurring schedule, until `cancel(name)` or `end()`. `every('08:00', send(…), { name: 'report',
 * timeZone: 'Europe/Berlin' })` fires daily, and `on: ['monday']` or `on: [1, 15]` limits it to days of the week or
 * month. `every('15m', …)` fires at intervals. The time zone defaults to UTC. After missed occurrences, the timer fires
 * once, or once for each with `catchUp: true`. Setting the same schedule again does not restart it.
 */
export function every(when: Duration, sends: TimerSends | Again, options: ScheduleOptions): After {
  const { name, since, catchUp = false, keep } = options
  checkTimerName(name)
  if (typeof catchUp !== 'boolean') throw invalid('every: catchUp', catchUp, 'true or false')
  if (keep !== undefined && typeof keep !== 'boolean') throw invalid('every: keep', keep, 'true or false')
  checkOptionNames('every', options, scheduleFields)
  return {
    ...timer('every', { delayMs: 0 }, sends, options),
    every: parseSchedule(when, options),
    ...(keep === undefined ? {} : { keep }),
    ...(catchUp ? { catchUp } : {}),
    ...(since === undefined ? {} : { sinceMs: checkMoment('every: since', since?.time, 'an event') }),
  }
}

type Due = Pick<After, 'delayMs' | 'moment' | 'hasLateLimit'>

function dated(kind: 'after' | 'at', atMs: number, { late, skipAfter }: DatedTimerOptions): Due {
  if (late !== undefined && late !== 'forever' && Number.isNaN(durationMs(late)))
    throw invalid(`${kind}: late`, late, 'a delay such as "1h", or "forever"')
  const lateMs =
    late === undefined ? parseSkipAfter(kind, skipAfter) : late === 'forever' ? Infinity : parseDelay(late)
  if (lateMs === undefined) return { delayMs: 0, moment: { atMs, lateMs: 0 } }
  return { delayMs: 0, moment: { atMs, lateMs }, hasLateLimit: true }
}

function parseSkipAfter(kind: 'after' | 'at' | 'every', skipAfter: unknown): number | undefined {
  if (skipAfter === undefined) return undefined
  if (durationMs(skipAfter) >= skipAfterMsMin) return parseDelay(skipAfter)
  throw invalid(`${kind}: skipAfter`, skipAfter, 'a delay of a second or more, such as "10m"')
}

function timer(
  kind: 'after' | 'at' | 'every',
  when: Due,
  sends: TimerSends | Again,
  { name, skipAfter }: TimerOptions,
): After {
  const skipAfterMs = parseSkipAfter(kind, skipAfter)
  const due = skipAfterMs === undefined ? when : { ...when, skipAfterMs }
  if (!Array.isArray(sends) && (sends as Again | undefined)?.type === 'again') {
    checkTimerName(name)
    return { type: 'after', ...due, name: name ?? null, sends: [], again: true }
  }
  const list = listOf(sends as OneOrMore<Send>)
  // A list whose conditions all fail still sets a timer, which replaces the earlier one of its name.
  if (!sends || (sends as readonly Send[]).length === 0 || list.some(one => one.type !== 'send'))
    throw invalid(`${kind}: what to do`, sends, 'send(…), a list of those, or again()')
  if (name !== undefined) checkTimerName(name)
  return { type: 'after', ...due, name: name ?? null, sends: list }
}

/** Cancels the timer with this name, if it is still pending. */
export function cancel(name: string): CancelTimer {
  checkTimerName(name)
  return { type: 'cancel', name }
}

/** Ends this process instance. Its timers are cancelled, and it receives no more inputs. */
export const end = (): End => ({ type: 'end' })

/** The actions of one reaction, grouped by kind. */
export interface Actions {
  readonly sends: readonly Send[]
  readonly timers: readonly After[]
  readonly cancelled: readonly string[]
  readonly ends: boolean
}

export const noActions: Actions = { sends: [], timers: [], cancelled: [], ends: false }

export const sendFields: FieldNames<Send> = {
  type: true,
  aggregate: { type: true, id: true },
  command: commandFields,
}
const due = { delayMs: true, moment: true, hasLateLimit: true, timeZone: true, skipAfterMs: true } as const
const recurrence = { every: true, keep: true, catchUp: true, sinceMs: true } as const
const actionFields: { readonly [Action in ProcessAction as Action['type']]: FieldNames<Action> } = {
  send: sendFields,
  after: { type: true, ...due, ...recurrence, name: true, sends: sendFields, again: true },
  cancel: { type: true, name: true },
  end: { type: true },
}

export const isAction = (value: object): boolean =>
  'type' in value && typeof value.type === 'string' && Object.hasOwn(actionFields, value.type)

/** Groups one action or a list of actions by kind. Throws INVALID_ARGUMENT if they are invalid. */
export function sortActions(actions: unknown): Actions {
  const sends: Send[] = []
  const timers: After[] = []
  const cancelled: string[] = []
  let ends = false
  for (const action of listOf(actions as OneOrMore<ProcessAction>)) {
    if (action.type === 'send') sends.push(action)
    else if (action.type === 'after') timers.push(action)
    else if (action.type === 'cancel') cancelled.push(action.name)
    else if (action.type === 'end') ends = true
    else throw invalid('an action', action, 'send(…), after(…), at(…), every(…), cancel(…), end()')
    // An action may be written by hand, or extended as in `{ ...send(…), delay: '1h' }`.
    refuseUnknownFields(`a field of ${action.type}(…)`, action, actionFields[action.type])
  }
  if (ends && timers.length > 0)
    throw invalid(
      'the actions',
      'after(…) together with end()',
      'only one of them, because end() cancels all timers',
    )
  const names = timers.flatMap(({ name }) => (name === null ? [] : [name]))
  if (new Set(names).size < names.length) throw invalid('the names of timers', names, 'each name once')
  return { sends, timers, cancelled, ends }
}

export function checkTimerName(name: unknown): asserts name is string {
  if (typeof name === 'string' && timerNamePattern.test(name)) return
  throw invalid(
    'the name of a timer',
    name,
    'letters, digits, _ . -, starting with a letter or digit, at most 64',
  )
}

function invalid(what: string, found: unknown, allowed: string): GlynError {
  const shown = showValue(found, 200)
  return new GlynError('INVALID_ARGUMENT', `${what}: found ${shown}; allowed: ${allowed}`)
}
