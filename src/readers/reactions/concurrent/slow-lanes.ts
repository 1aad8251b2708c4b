// Decides when a lane of the concurrent cursor has blocked the checkpoint for long enough to be deferred.
import { runningTime } from '../../../core/clock.ts'
import { Alarm } from '../../../time/alarm.ts'
import { tenantOf } from '../backlogs/owner-shares.ts'
import type { CursorInit } from '../cursor/cursor-types.ts'
import type { RunnerParts } from './lane-runner.ts'

/** How often lanes are checked, and how often while one cannot be deferred. */
export const checkMs = { usual: 250, stalled: 1000 } as const
/** An event that takes longer is deferred. The short time applies if it keeps free slots from being used. */
const slowMs = { blocking: 1000, any: 10_000 } as const
/** A lane with this many rows is deferred if it keeps free slots from being used. */
const backlogRows = 16
/** A lane with this many rows is deferred whenever rows wait behind it, or a few lanes would get the whole rate. */
const longRows = 50

/** Returns the alarm of the check. Once it is set, it repeats for as long as a lane may become slow. */
export function watchSlowLanes(
  { environment: { clock }, signal, commitIndex }: CursorInit,
  { state, window, lanes, advance }: Pick<RunnerParts, 'state' | 'window' | 'lanes' | 'advance'>,
): Alarm {
  const alarm = new Alarm(clock, check)

  function check(): void {
    const nowMs = runningTime(clock)
    const { inWindow } = lanes
    const isFull = window.readIndex < commitIndex() && !window.hasRoom
    const isStalled = isFull || (window.mayHaveTails && window.isFarAhead)
    // While lanes wait for a limit, there is enough work for every slot.
    const atLimit = new Set(inWindow.flatMap(one => (one.isAtLimit ? [tenantOf(one.aggregate.id)] : [])))
    state.moveList({ type: 'open' })
    for (const lane of inWindow) {
      const tenant = tenantOf(lane.aggregate.id)
      const hasTail = tenant !== undefined && window.tails.has(tenant)
      const isBlocking = (isStalled && atLimit.size === 0) || (hasTail && !atLimit.has(tenant))
      const limitMs = isBlocking ? slowMs.blocking : slowMs.any
      const { startedMs, progress } = lane.attempts
      // The next leader would not notice a paused fan-out that is not on the list.
      const isPausedFanOut = progress !== undefined && state.isPaused
      const isSlow = isPausedFanOut || nowMs - (startedMs ?? nowMs) >= limitMs
      const rowsMax = isBlocking ? backlogRows : isFull || hasTail ? longRows : Number.POSITIVE_INFINITY
      const hasBacklog = lane.rows.length >= rowsMax && lane.phase === 'running'
      if (lane.phase === 'parked' || isSlow || hasBacklog) lanes.store(lane)
    }
    if (inWindow.some(({ phase, attempts }) => phase !== 'ready' || attempts.startedMs !== undefined))
      alarm.within(state.list.type === 'full' ? checkMs.stalled : checkMs.usual)
    advance()
  }

  // A test clock must not skip the moment at which a lane becomes slow.
  const unregister = clock.skips?.register({
    isBusy: () => lanes.isWriting,
    dueInMs() {
      const nowMs = runningTime(clock)
      const starts = lanes.inWindow.flatMap(({ attempts }) => attempts.startedMs ?? [])
      const waits = starts.flatMap(startedMs => Object.values(slowMs).map(ms => startedMs + ms - nowMs))
      return Math.min(...waits.filter(ms => ms > 0))
    },
    wake() {
      if (lanes.inWindow.length > 0 && !state.isOver) check()
    },
  })
  signal.addEventListener('abort', () => unregister?.())
  return alarm
}
