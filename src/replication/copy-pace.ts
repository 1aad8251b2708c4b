// Decides how long copies of history pause between chunks, from the latency of the commands that this node decides. An
// idle node copies without pauses. On a busy one, the pauses grow while commands take longer than before the copy.
import type { Clock } from '../core/clock.ts'
import type { Timing } from '../core/meters/timings.ts'

/** The latency is averaged over at least this long, and this many commands, so that noise does not count as delay. */
const windowMs = 100
const windowCommands = 20
/** After this long without a command, the node counts as idle. */
const idleMs = 500
/** If no copy has asked for this long, the commands since then show the usual latency. */
const undisturbedMs = 3000
/** Commands count as delayed above this multiple of their usual latency, plus the slack. */
const delayFactor = 1.5
const slackMs = 1
/** The limits of a pause, relative to the time that the chunk took. A copy always gets half of the time. */
const ratioMin = 0.25
const ratioMax = 1
const ratioDecay = 0.8
const pauseMsMax = 100

export interface CopyPace {
  /** The length of a pause relative to the time that the chunk before it took. It is 0 while the node is idle. */
  pauseRatio(): number
}

export const pauseMsAfter = (chunkMs: number, ratio: number): number => Math.min(chunkMs * ratio, pauseMsMax)

export function createCopyPace(init: {
  readonly clock: Pick<Clock, 'now'>
  /** The totals of all commands since the node started. */
  readonly commands: () => Iterable<Pick<Timing, 'count' | 'sumMs'>>
}): CopyPace {
  const { clock } = init
  let last = { at: Number.NEGATIVE_INFINITY, count: 0, sumMs: 0 }
  /** The totals at the start of the window. */
  let judged = last
  let lastCommandAt = Number.NEGATIVE_INFINITY
  /** The mean latency without a copy, or the lowest mean since then. */
  let usualMs = Number.POSITIVE_INFINITY
  let ratio = 0

  function sample(): void {
    const next = { at: clock.now(), count: 0, sumMs: 0 }
    for (const { count, sumMs } of init.commands()) {
      next.count += count
      next.sumMs += sumMs
    }
    const isUndisturbed = next.at - last.at >= undisturbedMs
    if (next.count !== last.count) lastCommandAt = next.at
    last = next
    ratio = next.at - lastCommandAt >= idleMs ? 0 : Math.max(ratioMin, ratio)
    const count = next.count - judged.count
    if (ratio === 0 || count < (isUndisturbed ? 1 : windowCommands)) return
    const meanMs = (next.sumMs - judged.sumMs) / count
    judged = next
    usualMs = isUndisturbed ? meanMs : Math.min(usualMs, meanMs)
    const isDelayed = meanMs > delayFactor * usualMs + slackMs
    ratio = Math.min(ratioMax, Math.max(ratioMin, ratio * (isDelayed ? 2 : ratioDecay)))
  }

  return {
    pauseRatio() {
      if (clock.now() - last.at >= windowMs) sample()
      return ratio
    },
  }
}
