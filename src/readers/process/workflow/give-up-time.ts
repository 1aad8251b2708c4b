// Finds the time from which a step's `giveUpAfter` counts. Usually that is when the run has reached the step. But a restore
// loses history in which the run may have reached it earlier, and a provider remembers an idempotency key only from its
// first use. So the limit counts from the earliest moment at which the lost history could have made the call.
import type { Restore } from '../../reactions/restores.ts'
import type { Open, RunRecord } from './run-record.ts'

export function giveUpStart(
  { startedMs, loneSleeps }: Pick<RunRecord, 'startedMs' | 'loneSleeps'>,
  step: Pick<Open, 'timeMs' | 'index'>,
  restores: readonly Restore[],
): number {
  const lostCalls = restores.flatMap(({ index, timeMs, lostAfterMs = startedMs }) => {
    if (lostAfterMs === null || timeMs < startedMs || index > step.index) return []
    // An event can arrive at any time, but a sleep takes as long in the lost history as in this one.
    let earliestMs = Math.max(startedMs, lostAfterMs)
    for (const sleep of loneSleeps) {
      if (sleep.index > step.index) break
      const fromMs = sleep.index < index ? sleep.timeMs : earliestMs
      earliestMs = Math.max(earliestMs, fromMs + sleep.delayMs)
    }
    return earliestMs > timeMs ? [] : [earliestMs]
  })
  return Math.min(step.timeMs, ...lostCalls)
}
