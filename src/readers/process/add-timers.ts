// Runs the `addTimers` function of a migration. From then on, an added timer is treated like a moved one.

import { toJson } from '../../core/json/json.ts'
import { showValue } from '../../core/text/format.ts'
import { type After, listOf, noActions, type OneOrMore } from './actions.ts'
import { type InstanceState, runOf } from './instance-state.ts'
import { applyTimers, setTimers } from './instance-timers.ts'
import type { MigratingTimer } from './migrate-timers.ts'
import { timeOf } from './move-timer.ts'

/** Returns the timers in the result of `addTimers` at `timeMs`. Throws if the result is invalid. */
export function addedTimers(
  result: unknown,
  instance: InstanceState,
  timeMs: number,
): readonly MigratingTimer[] {
  return listOf(result as OneOrMore<After>).flatMap(action => {
    // The name lets `react` cancel the timer, and shows a duplicate. `again()` would have no event to deliver.
    if (action.type !== 'after' || action.name === null || action.again === true)
      throw new Error(
        `addTimers returned ${showValue(action, 200)}; allowed: after(…), at(…) and every(…), with a name and send(…)`,
      )
    // The date is compared with `late` only after the last migration, which may move it.
    const { moment, hasLateLimit } = action
    const timers = [moment === undefined ? action : { ...action, moment: { ...moment, lateMs: Infinity } }]
    const set = setTimers({ sequence: 0, timers: {} }, { ...noActions, timers }, { timeMs })
    const step = { ...(toJson(set, 'timers') as typeof set), input: { type: 'migration' } }
    return Object.entries(applyTimers({}, step, runOf(instance), timeMs)).map(([name, stored]) => ({
      from: '',
      stored,
      name,
      time: { ...timeOf(stored), lateMs: hasLateLimit ? moment?.lateMs : undefined },
    }))
  })
}
