// What a process does about what it was told: commands at once, commands later, and the end.

import type { AnyAggregate } from '../core/aggregate.ts'
import type { CommandOf } from '../core/aggregate-types.ts'
import type { AggregateKey, Command } from '../core/command.ts'
import { parseDelay } from '../core/delay.ts'
import { GlynError } from '../core/errors.ts'
import type { EventEnvelope } from '../core/event.ts'
import { showValue } from '../core/format.ts'
import { checkAggregateKey, checkName } from '../core/names.ts'
import { isSystemType, systemPrefix } from '../core/system-types.ts'
import { checkMoment } from '../time/moment.ts'
import { parseSchedule, type Schedule, type Weekday } from './schedule.ts'

/** A command to an aggregate. */
export interface Send {
  readonly type: 'send'
  readonly aggregate: AggregateKey
  readonly command: Command
}

/** Commands that are sent when the delay is over, or at a date, unless the timer was cancelled. */
export interface After {
  readonly type: 'after'
  /** From when the process hears of the event; 0 with a moment. */
  readonly delayMs: number
  /** It is due at this date. `lateMs`: it may be over for so long when the timer is set, and else nothing is sent. */
  readonly moment?: { readonly atMs: number; readonly lateMs: number }
  /** It is set again each time, for its next turn. */
  readonly every?: Schedule
  /** Null: it cannot be cancelled by itself. */
  readonly name: string | null
  readonly sends: readonly Send[]
  /** Instead of these, `react` is asked again. */
  readonly again?: true
}

/** `react` is asked again when a timer is due; made with `again`. */
export interface Again {
  readonly type: 'again'
}

/** Forgets a timer; made with `cancel`. */
export interface CancelTimer {
  readonly type: 'cancel'
  readonly name: string
}

/** The end of an instance of a process; made with `end`. */
export interface End {
  readonly type: 'end'
}

/** What a process may do, made with `send`, `after`, `at`, `every`, `cancel`, `end`. */
export type ProcessAction = Send | After | CancelTimer | End

/** Of one reaction: an entry holds them all. */
const actionsMax = 100
/** `__proto__` is none: names are keys of the state of an instance. */
const timerNamePattern = /^[A-Za-z0-9][A-Za-z0-9_.-]{0,63}$/

/**
 * Sends a command once, whatever restarts and changes of leadership come: `send(member, 'ann', { type: 'Remind', data: { … } })`. The
 * definition tells the compiler which commands there are. By the name of the aggregate type any command goes; `data` is `{}` when left out.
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
 * Instead of a command of a timer: `at(visit.remindAt, again(), { name: 'reminder' })`. When it is due, `react` is called with the state of then and
 * the same event, and its third argument is the name of the timer. So the code of then decides.
 */
export const again = (): Again => ({ type: 'again' })

/** Of a timer. */
export interface TimerOptions {
  /** A timer that is set again under the same name takes the place of the earlier one. */
  readonly name?: string
}

/** Of a timer for a date. */
export interface DatedTimerOptions extends TimerOptions {
  /**
   * The date may be over for so long, such as `1h`, when the process hears of the event, and the commands are sent all the same. When left
   * out, nothing is sent for a date that is over.
   */
  readonly late?: string
}

/**
 * Sends commands when the delay is over: `after('15m', send(…), { name: 'payment' })`. The timer is kept with the state of the process. The
 * delay begins when the process hears of the event; with `since: event`, when that happened.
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
 * Sends commands at a date: `at(visit.remindAt, send(…), { name: 'reminder' })`. A `Date`, or a text such as `2026-12-24T18:00:00Z`; one
 * without an offset is UTC.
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
 * Sends commands again and again, until `cancel(name)` or `end()`: `every('08:00', send(…), { name: 'report', timeZone: 'Europe/Berlin' })` each
 * day, with `on: ['monday']` or `on: [1, 15]` on those days of the week or of the month; `every('15m', …)` at intervals. Without a time zone it
 * is UTC. Turns that were missed are made up for once.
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

/** Forgets the timer of this name, if there is one that is not due yet. */
export function cancel(name: string): CancelTimer {
  checkTimerName(name)
  return { type: 'cancel', name }
}

/** This instance of the process is over: its timers are forgotten, and whatever else comes for it is passed over. */
export const end = (): End => ({ type: 'end' })

/** What one reaction came to, in order of kinds. */
export interface Actions {
  readonly sends: readonly Send[]
  readonly timers: readonly After[]
  readonly cancelled: readonly string[]
  readonly ends: boolean
}

export const noActions: Actions = { sends: [], timers: [], cancelled: [], ends: false }

/** Throws INVALID_ARGUMENT for what are no actions. */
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
