// Runs the `timer` functions of migrations on the waiting timers of one instance. Everything here is pure.

import { toJson } from '../../core/json/json.ts'
import { showValue } from '../../core/text/format.ts'
import { checkTimerName, listOf, type Send, send } from './actions.ts'
import type { TimerMigration, WaitingTimer } from './define-migrations.ts'
import type { InstanceState, Reacted } from './instance-state.ts'
import { type ChangedTimer, type InstanceTimer, storedSend, withTime } from './instance-timers.ts'
import { isSameTime, movedTime, showTime, timeOf } from './move-timer.ts'
import type { TimerTime } from './schedule.ts'
import { currentName, nameWhenSet } from './timer-names.ts'

/** A timer on its way through the migrations. */
export interface MigratingTimer {
  /** Its name before the first migration, or empty if a migration has added it. */
  readonly from: string
  readonly stored: InstanceTimer
  readonly name: string
  readonly time: TimerTime
  /** Set once a migration has replaced the commands. */
  readonly sends?: InstanceTimer['sends']
}

export const migratingTimers = ({ timers }: InstanceState): readonly MigratingTimer[] =>
  Object.entries(timers).map(([name, stored]) => ({ from: name, stored, name, time: timeOf(stored) }))

/** Returns the timers after one migration. Throws if a function throws or returns something invalid. */
export function migrateTimers(
  timers: readonly MigratingTimer[],
  migrate: (timer: WaitingTimer) => TimerMigration,
  add: (waiting: () => readonly WaitingTimer[]) => readonly MigratingTimer[],
): readonly MigratingTimer[] {
  const kept = timers.flatMap(timer => withResult(timer, migrate(shown(timer))))
  const remaining = [...kept, ...add(() => kept.map(shown))]
  for (const [name, same] of Map.groupBy(remaining, timer => timer.name))
    if (same.length > 1)
      throw new Error(
        `the timers ${same.map(({ from }) => from || 'from addTimers').join(' and ')} would both be called ${name}; cancel one, or use another name`,
      )
  return remaining
}

const shown = ({ name, stored, time, sends = stored.sends }: MigratingTimer): WaitingTimer => ({
  name: name.startsWith('#') ? null : name,
  sends: sends.map(one => toJson({ type: 'send', ...one }, 'sends') as Send),
  isRecurring: stored.every !== undefined,
  ...showTime(time),
})

function withResult(timer: MigratingTimer, result: unknown): MigratingTimer | readonly [] {
  if (result === undefined) return timer
  if (result === 'cancel') return []
  const refuse = (): never => {
    throw new Error(
      `timer returned ${showValue(result, 200)} for ${timer.name}; allowed: { name?, sends?, dueAt?, timeZone?, schedule?, late? } with one or more send(…), 'cancel' or undefined`,
    )
  }
  if (result === null || Object.getPrototypeOf(result) !== Object.prototype) return refuse()
  // `{ ...timer, name }` is a natural way to rename, so the fields of the argument are accepted.
  const { name = null, sends, isRecurring: _, ...change } = result as Record<string, unknown>
  if (Object.keys(change).some(field => !['dueAt', 'timeZone', 'schedule', 'late'].includes(field))) refuse()
  if (name !== null) checkTimerName(name)
  const renamed = { ...timer, name: name ?? timer.name, time: movedTime(timer.time, change) }
  if (sends === undefined) return renamed
  const list = [sends].flat() as readonly (Send | null)[]
  if (list.length === 0) return (timer.sends ?? timer.stored.sends).length === 0 ? renamed : refuse()
  const checked = (Array.isArray(sends) ? listOf(list) : list).map(one =>
    one?.type === 'send' ? storedSend(send(one.aggregate.type, one.aggregate.id, one.command)) : refuse(),
  )
  return { ...renamed, sends: toJson(checked, 'sends') as InstanceTimer['sends'] }
}

/** Returns the timer fields of the migration's step at `timeMs`. */
export function timerChanges(
  { timers, waiting = [] }: InstanceState,
  remaining: readonly MigratingTimer[],
  timeMs: number,
): Pick<Reacted, 'cancelled' | 'changed' | 'timers' | 'over' | 'overLimit'> {
  // A moved timer is cancelled and set again, so a firing for its old time finds no timer. `trackTimers` of every
  // release handles either renamed or new timers in one step, so a renamed timer beside a moved one is set again too.
  const isMoved = ({ from, stored, time }: MigratingTimer): boolean =>
    from === '' || !isSameTime(timeOf(stored), time)
  const moving = remaining.some(isMoved) ? remaining.filter(one => isMoved(one) || one.name !== one.from) : []
  const over: string[] = []
  const set = moving.flatMap(({ from, stored, name, time, sends }) => {
    const { again: _, ...withoutAgain } = stored
    const timer = withTime(sends === undefined ? stored : { ...withoutAgain, sends }, time, timeMs)
    if (timer === undefined) over.push(showTime(time).dueAt)
    return timer ? { name, ...timer, moved: { from, origin: stored.moved?.origin ?? stored.setBy } } : []
  })
  const staying = remaining.filter(one => !moving.includes(one))
  const kept = new Set(staying.map(({ from }) => from))
  const cancelled = Object.keys(timers).filter(name => !kept.has(name))
  const queued = new Set(waiting.map(input => (input.type === 'timer' ? currentName(timers, input) : null)))
  const changed = staying.flatMap(({ from, stored, name, sends }): ChangedTimer | readonly [] => {
    const hasNewSends = sends !== undefined && JSON.stringify(sends) !== JSON.stringify(stored.sends)
    if (name === from && !hasNewSends) return []
    const setAs = { name: nameWhenSet(stored, from, stored.setBy), setBy: stored.setBy }
    return {
      from,
      name,
      ...(hasNewSends ? { sends } : {}),
      ...(name === from || queued.has(from) ? {} : { setAs }),
    }
  })
  return {
    ...(cancelled.length === 0 ? {} : { cancelled }),
    ...(changed.length === 0 ? {} : { changed }),
    ...(set.length === 0 ? {} : { timers: set }),
    ...(over.length === 0 ? {} : { over, overLimit: over }),
  }
}
