// Some timers have a stored form that earlier releases would misread, so they wait for the cluster's level.
import { faultOf, withFault } from '../../core/failures/faults.ts'
import { levelForAddedTimers, levelForMovedTimers } from '../../core/level.ts'
import type { ProcessAction } from './actions.ts'
import type { Reacted } from './instance-state.ts'

/** Release 0.3.0 would fire a recurring timer only once, and send nothing for `again()`. */
const levelForSchedules = 4
/** Release 0.4.0 would ignore `skipAfter`, and find no occurrence on the last day of the month. */
const levelForTimerOptions = 5
/** Release 0.5.0 would drop missed occurrences despite `catchUp`, and skip the months that lack a day. */
const levelForBilling = 6
/** Every month has this day. */
const commonDayMax = 28

export interface NeededLevel {
  readonly level: number
  /** The feature that needs the level, as it appears in the user's code. */
  readonly feature: string
}

/** Returns the highest cluster level that an action needs, or null if every release can store it. */
export function levelNeededBy(action: ProcessAction): NeededLevel | null {
  if (action.type !== 'after') return null
  const { every, again, skipAfterMs, catchUp } = action
  const days = every !== undefined && 'time' in every ? (every.on ?? []) : []
  const lateDay = days.find(day => typeof day === 'number' && day > commonDayMax)
  if (catchUp === true) return { level: levelForBilling, feature: 'catchUp' }
  if (lateDay !== undefined) return { level: levelForBilling, feature: `on: [${lateDay}]` }
  if (skipAfterMs !== undefined) return { level: levelForTimerOptions, feature: 'skipAfter' }
  if (days.includes('last')) return { level: levelForTimerOptions, feature: "on: ['last']" }
  if (every !== undefined) return { level: levelForSchedules, feature: 'every(…)' }
  return again === undefined ? null : { level: levelForSchedules, feature: 'again()' }
}

/** Releases up to 0.8.0 recognise this error by its words, which must therefore stay. */
const waitingError = (feature: string, why: string): Error =>
  withFault(new Error(`${feature} waits for the cluster's level: ${why}`), 'level')

/** Throws if the action cannot be stored at this level. */
export function requireLevel(action: ProcessAction, level: number): void {
  const needed = levelNeededBy(action)
  if (needed === null || needed.level <= level) return
  throw waitingError(
    needed.feature,
    `it needs level ${needed.level}, and the cluster is at level ${level}. The level rises an hour after the last member was upgraded, and the process then continues automatically`,
  )
}

/** Throws if this migration moves or adds a timer, and a member understands only `level`. It would migrate its instances otherwise. */
export function requireLevelToMove({ timers, over }: Reacted, level: number): void {
  const isAdding = timers?.some(({ moved }) => moved?.from === '') === true
  const needed = isAdding ? levelForAddedTimers : levelForMovedTimers
  if ((timers ?? over) === undefined || level >= needed) return
  throw waitingError(
    isAdding ? 'addTimers' : 'moving a timer',
    `every member must understand level ${needed}. Upgrade all members, and the process then continues automatically`,
  )
}

/** Whether one of the above caused the error. The input is then retried rather than parked. */
export const waitsForLevel = (error: Error): boolean => faultOf(error) === 'level'
