// The actions that a process manager can take in response to an input: send commands, set or cancel timers, and end.

import type { AnyAggregate } from '../../core/aggregate.ts'
import type { CommandOf } from '../../core/aggregate-types.ts'
import type { AggregateKey, Command } from '../../core/command.ts'
import { parseDelay } from '../../core/delay.ts'
import { GlynError } from '../../core/errors.ts'
import type { EventEnvelope } from '../../core/event.ts'
import { showValue } from '../../core/format.ts'
import { checkAggregateKey, checkName } from '../../core/names.ts'
import { isSystemType, systemPrefix } from '../../core/system-types.ts'
import { checkMoment } from '../../time/moment.ts'
import { parseSchedule, type Schedule, type Weekday } from './schedule.ts'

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
  /** The due date. If it is more than `lateMs` in the past when the timer is set, nothing is sent. */
  readonly moment?: { readonly atMs: number; readonly lateMs: number }
  /** The schedule of a recurring timer. */
  readonly every?: Schedule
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

/** The limit per reaction, because one log entry holds all of its actions. */
const actionsMax = 100
/** The pattern excludes `__proto__`, because timer names are keys in an instance's state. */
const timerNamePattern = /^[A-Za-z0-9][A-Za-z0-9_.-]{0,63}$/

/**
 * Sends a command exactly once, despite restarts and leader changes: `send(member, 'ann', { type: 'Remind', data: { … }
 * })`. With an aggregate definition, the compiler checks the command. With a type name, any command is allowed and
 * `data` defaults to `{}`.
 */
export function send<Target extends AnyAggregate | string>(
  aggregate: Target,
  id: string,
  command: Target extends AnyAggregate
    ? CommandOf<Target>
    : { readonly type: string; readonly data?: unknown },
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
  return {
    type: 'send',
    aggregate: { type, id },
    command: { type: command.type, data: command.data ?? {} },
  }
}

/**
 * Replaces a timer's commands: `at(visit.remindAt, again(), { name: 'reminder' })`. When the timer is due, `react` is
 * called with the current state, the same event and the timer's name. The code deployed at that time decides.
 */
export const again = (): Again => ({ type: 'again' })

/** The options of a timer. */
export interface TimerOptions {
  /** Setting a timer with the same name replaces the earlier one. */
  readonly name?: string
}

/** The options of a timer that is due at a date. */
export interface DatedTimerOptions extends TimerOptions {
  /**
   * How far the date may be in the past, such as `1h`, when the process receives the event. If omitted, nothing is sent
   * for a past date.
   */
  readonly late?: string
}

/**
 * Sends commands after a delay: `after('15m', send(…), { name: 'payment' })`. The timer is stored with the process
 * state. The delay starts when the process receives the event or, with `since: event`, when the event happened.
 */
export function after(
  delay: string,
  sends: Send | readonly Send[] | Again,
  options: TimerOptions | (DatedTimerOptions & { readonly since: Pick<EventEnvelope, 'time'> }) = {},
): After {
  const delayMs = parseDelay(delay)
  if (!('since' in options)) return timer('after', { delayMs }, sends, options)
  const sinceMs = checkMoment('after: since', options.since?.time, 'an event')
  return timer('after', dated(sinceMs + delayMs, options), sends, options)
}

/**
 * Sends commands at a date: `at(visit.remindAt, send(…), { name: 'reminder' })`. The date is a `Date` or a string such
 * as `2026-12-24T18:00:00Z`. A string without an offset is UTC.
 */
export function at(
  moment: string | Date,
  sends: Send | readonly Send[] | Again,
  options: DatedTimerOptions = {},
): After {
  const text = moment instanceof Date && !Number.isNaN(moment.getTime()) ? moment.toISOString() : moment
  const atMs = checkMoment('at: the date', text, 'a valid Date, or a text such as 2026-12-24T18:00:00Z')
  return timer('at', dated(atMs, options), sends, options)
}

/**
 * Sends commands on a recurring schedule, until `cancel(name)` or `end()`. `every('08:00', send(…), { name: 'report',
 * timeZone: 'Europe/Berlin' })` fires daily, and `on: ['monday']` or `on: [1, 15]` limits it to days of the week or
 * month. `every('15m', …)` fires at intervals. The time zone defaults to UTC. After missed occurrences, the timer fires
 * once.
 */
export function every(
  when: string,
  sends: Send | readonly Send[] | Again,
  {
    name,
    ...days
  }: { readonly name: string; readonly timeZone?: string; readonly on?: readonly (Weekday | number)[] },
): After {
  checkTimerName(name)
  return { ...timer('every', { delayMs: 0 }, sends, { name }), every: parseSchedule(when, days) }
}

const dated = (atMs: number, { late }: DatedTimerOptions): Pick<After, 'delayMs' | 'moment'> => ({
  delayMs: 0,
  moment: { atMs, lateMs: late === undefined ? 0 : parseDelay(late) },
})

function timer(
  kind: 'after' | 'at' | 'every',
  due: Pick<After, 'delayMs' | 'moment'>,
  sends: Send | readonly Send[] | Again,
  { name }: TimerOptions,
): After {
  if (!Array.isArray(sends) && (sends as Again | undefined)?.type === 'again') {
    checkTimerName(name)
    return { type: 'after', ...due, name: name ?? null, sends: [], again: true }
  }
  const list = Array.isArray(sends) ? (sends as readonly Send[]) : [sends as Send]
  if (list.length === 0 || list.some(one => one?.type !== 'send'))
    throw invalid(`${kind}: what to do`, sends, 'send(…), a list of those, or again()')
  if (name !== undefined) checkTimerName(name)
  return { type: 'after', ...due, name: name ?? null, sends: list }
}

/** Cancels the timer with this name, if it is still pending. */
export function cancel(name: string): CancelTimer {
  checkTimerName(name)
  return { type: 'cancel', name }
}

/** Ends this process instance. Its timers are cancelled, and later inputs are ignored. */
export const end = (): End => ({ type: 'end' })

/** The actions of one reaction, grouped by kind. */
export interface Actions {
  readonly sends: readonly Send[]
  readonly timers: readonly After[]
  readonly cancelled: readonly string[]
  readonly ends: boolean
}

export const noActions: Actions = { sends: [], timers: [], cancelled: [], ends: false }

/** Groups actions by kind. Throws INVALID_ARGUMENT if they are invalid. */
export function sortActions(actions: unknown): Actions {
  if (!Array.isArray(actions) || actions.length > actionsMax)
    throw invalid('the actions', actions, `a list of at most ${actionsMax}`)
  const sends: Send[] = []
  const timers: After[] = []
  const cancelled: string[] = []
  let ends = false
  for (const action of actions as readonly ProcessAction[]) {
    if (action?.type === 'send') sends.push(action)
    else if (action?.type === 'after') timers.push(action)
    else if (action?.type === 'cancel') cancelled.push(action.name)
    else if (action?.type === 'end') ends = true
    else throw invalid('an action', action, 'send(…), after(…), at(…), every(…), cancel(…), end()')
  }
  if (ends && timers.length > 0)
    throw invalid('the actions', 'after(…) together with end()', 'one of them: the end forgets all timers')
  const names = timers.flatMap(({ name }) => (name === null ? [] : [name]))
  if (new Set(names).size < names.length) throw invalid('the names of timers', names, 'each name once')
  return { sends, timers, cancelled, ends }
}

function checkTimerName(name: unknown): void {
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
