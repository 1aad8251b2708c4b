// Decides when the runs of a scheduled workflow start. One reserved instance holds the schedule. It has a timer only while
// no run of its own is running, so an occurrence waits for the end of the previous run, as it would for a cluster that is down.
import { isDeepStrictEqual } from 'node:util'
import type { Command } from '../../../core/aggregate/command.ts'
import { systemPrefix } from '../../../core/aggregate/system-types.ts'
import type { InstanceState, Reacted } from '../instance-state.ts'
import { fireTimer, type StoredTimer } from '../instance-timers.ts'
import { isSameSchedule, nextOccurrence } from '../schedule.ts'
import type { TimerIdentity } from '../timer-names.ts'
import type { Timing } from './workflow.ts'

export const schedulerId = `${systemPrefix}schedule`
const timerName = 'schedule'

export interface SchedulerState {
  /** Absent before the first deployment with a schedule, and null once that is removed. */
  readonly timing?: Timing | null
  /** The date of the next occurrence. */
  readonly nextMs?: number
  /** The id of the run that has started and not ended. */
  readonly running?: string
}

export type SchedulerCommand =
  | Command<'Schedule', { readonly timing: Timing | null }>
  | Command<'Fire', TimerIdentity>
  | Command<'Ended', { readonly run: string }>

/** A timing is compared in its stored form, which has no undefined fields. */
export const isSameTiming = (a: Timing | null | undefined, b: Timing | null | undefined): boolean =>
  isDeepStrictEqual(JSON.parse(JSON.stringify(a ?? null)), JSON.parse(JSON.stringify(b ?? null)))

/** Returns undefined if the command changes nothing. `type` is the aggregate type of the runs. */
export function decideSchedule(
  scheduler: InstanceState,
  command: SchedulerCommand,
  { type, timeMs }: { readonly type: string; readonly timeMs: number },
): Reacted | undefined {
  const state = scheduler.state as SchedulerState
  const { running, ...idle } = state
  const waitingAs = (next: SchedulerState, input: Reacted['input'] = { type: 'none' }): Reacted => {
    const timer = next.running === undefined ? timerOf(next, timeMs) : undefined
    return { input, state: next, ...(timer === undefined ? { cancelled: [timerName] } : { timers: [timer] }) }
  }

  switch (command.type) {
    case 'Schedule': {
      const { timing } = command.data
      if (isSameTiming(timing, state.timing)) return undefined
      if (timing === null) return waitingAs({ timing, ...(running !== undefined && { running }) })
      const isKept = state.timing && isSameSchedule(state.timing.schedule, timing.schedule)
      const nextMs = (isKept && state.nextMs) || nextOccurrence(timing.schedule, timeMs, timeMs)
      return waitingAs({ ...state, timing, nextMs })
    }
    case 'Fire': {
      const fired = fireTimer(scheduler.timers, command.data, timeMs)
      const [due, next] = [fired?.timer.every, fired?.next?.every]
      if (fired === undefined || due === undefined || next === undefined) return undefined
      const input = { type: 'timer', name: timerName, setBy: fired.timer.setBy } as const
      const later = { ...state, nextMs: next.turnMs }
      if (fired.skipped !== undefined) return { ...waitingAs(later, input), skipped: fired.skipped }
      const id = new Date(due.turnMs).toISOString()
      const begin = { aggregate: { type, id }, command: { type: 'Begin', data: { scheduledFor: id } } }
      return { input, state: { ...later, running: id }, sends: [begin] }
    }
    case 'Ended':
      return running === command.data.run ? waitingAs(idle) : undefined
    default:
      return undefined
  }
}

function timerOf({ timing, nextMs }: SchedulerState, timeMs: number): StoredTimer | undefined {
  if (!timing || nextMs === undefined) return undefined
  const { schedule, catchUp, skipAfterMs } = timing
  return {
    name: timerName,
    sends: [],
    delayMs: Math.max(0, nextMs - timeMs),
    dated: true,
    every: { schedule, turnMs: nextMs, catchUp },
    ...(skipAfterMs !== undefined && { skip: { afterMs: skipAfterMs } }),
  }
}
