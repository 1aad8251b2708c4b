// What the simulator does so that activities can finish: it resumes them after a restore, and skips to the end of
// `giveUpAfter` if their calls keep failing.
import { createOperator, type OperatorInit } from '../clients/operator.ts'
import { clocksApartMs, type Phases } from '../phases/phases.ts'
import type { Trace } from '../trace.ts'
import { trueTimeMs } from '../world/simulated-outside.ts'
import type { ActivityWatch } from './activity-watch.ts'

/** The workload runs for this long without faults. The activities of a restored cluster stay paused meanwhile. */
const warmUpMs = 500
/** After healing, a failing call has this long to succeed before the calendar moves. */
const retryMsMax = 5000

export interface ActivityPhasesInit extends OperatorInit {
  readonly phases: () => Pick<Phases, 'converge' | 'runUntil'>
  readonly trace: Trace
  readonly watch: ActivityWatch
}

/** Runs just before the faults, so that the first of them already meets calls in flight. */
export async function startActivities(init: ActivityPhasesInit): Promise<void> {
  const { watch, time, trace } = init
  const untilMs = time.now() + warmUpMs
  await init.phases().runUntil(() => time.now() >= untilMs)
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
