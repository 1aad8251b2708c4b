// Detects that a shared thread no longer gets back to its event loop, and which plugin keeps it from doing so.
import type { Cancel } from '../../core/clock.ts'
import type { Timers } from '../../time/waiting.ts'
import type { PoolLimits } from './pool-limits.ts'
import { type ActivitySample, noPlugin } from './thread-activity.ts'

const checkMs = 250

export interface BlockWatchdogInit {
  readonly timers: Timers
  readonly limits: Pick<PoolLimits, 'blockMsMax' | 'stallMsMax'>
  sample(): ActivitySample
  ping(): void
  isLoading(id: number): boolean
  /** Called at most once. `id` is `noPlugin` if no single plugin is the cause. */
  onBlocked(id: number, forMs: number): void
}

export interface BlockWatchdog {
  /** Returns the plugin that has been blocking the thread for at least two checks, or `noPlugin`. */
  blocker(): number
  readonly stop: Cancel
}

export function startBlockWatchdog(init: BlockWatchdogInit): BlockWatchdog {
  const { timers, limits } = init
  let last = init.sample()
  /** The time since the pending ping was sent, and the part of it in which only one plugin ran. */
  let stalledMs = 0
  let blockedMs = 0
  let cancel = timers.after(checkMs, check)
  init.ping()

  function check(): void {
    const sample = init.sample()
    const isAnswered = sample.pings !== last.pings
    // Until it has done anything, the thread is starting, which the deadlines for loading cover.
    stalledMs = isAnswered || sample.pings + sample.switches === 0 ? 0 : stalledMs + checkMs
    blockedMs = stalledMs > 0 && sample.switches === last.switches ? blockedMs + checkMs : 0
    last = sample
    const id = blocker()
    if (id !== noPlugin && blockedMs >= limits.blockMsMax && !init.isLoading(id))
      init.onBlocked(id, blockedMs)
    else if (stalledMs >= limits.stallMsMax)
      init.onBlocked(blockedMs >= limits.blockMsMax ? id : noPlugin, stalledMs)
    else {
      if (isAnswered) init.ping()
      cancel = timers.after(checkMs, check)
    }
  }

  const blocker = (): number => (blockedMs >= 2 * checkMs ? last.running : noPlugin)

  return { blocker, stop: () => cancel() }
}
