// What the simulator does so that activities can finish: it resumes them after a restore, and skips to the end of
// `giveUpAfter` if their calls keep failing.
import { findMisplacement } from '../convergence.ts'
import { createOperator, type OperatorInit } from '../operator.ts'
import { clocksApartMs, convergenceMsMax } from '../phases.ts'
import { trueTimeMs } from '../simulated-outside.ts'
import type { Trace } from '../trace.ts'
import type { ActivityWatch } from './activity-watch.ts'

/** A restored cluster runs for this long before the operator resumes it, so that a missing pause shows. */
const pausedMs = 500
/** After healing, a failing call has this long to succeed before the calendar moves. */
const retryMsMax = 5000

export interface ActivityPhasesInit extends OperatorInit {
  readonly trace: Trace
  readonly watch: ActivityWatch
}

export async function resumeAfterRestore(init: ActivityPhasesInit): Promise<void> {
  const { watch, time, trace } = init
  if (watch.paused.size === 0) return
  const untilMs = time.now() + pausedMs
  const findEarly = (): string | null => (time.now() < untilMs ? 'it has just started' : null)
  await init.phases().converge(convergenceMsMax, 'the restored cluster forms', findEarly, findMisplacement)
  const operator = createOperator(init)
  for (const name of watch.paused) {
    watch.paused.delete(name)
    trace.record(`activity ${name} is resumed`)
    await operator.until(`resuming activity ${name}`, api => api.handlers.resume(name).then(() => null))
  }
}

/** Runs from the healing to the end of the simulation. */
export function startSkippingToGiveUp(init: ActivityPhasesInit): void {
  const { watch, time, trace } = init
  time.after(retryMsMax, () => {
    const skipMs = watch.nextGiveUpMs() + clocksApartMs - trueTimeMs(time)
    if (Number.isFinite(skipMs) && skipMs > 0) {
      time.turnCalendar(skipMs)
      trace.record(`calls keep failing, so the calendar moves to ${new Date(trueTimeMs(time)).toISOString()}`)
    }
    startSkippingToGiveUp(init)
  })
}
