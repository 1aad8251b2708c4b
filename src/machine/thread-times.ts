// Measures how long the calling thread has run, and how long it has waited for a CPU.
import type { ThreadTimes } from '../core/clock.ts'
import { readIfThere } from './control-groups.ts'

/**
 * Only Linux reports the wait. Elsewhere it is 0, and the other threads count as running too. Returns undefined if the
 * times cannot be read now.
 */
export function readThreadTimes(): ThreadTimes | undefined {
  try {
    const [ranNs = 0, waitedNs = 0] = readIfThere('/proc/thread-self/schedstat').split(' ').map(Number)
    if (ranNs > 0) return { ranMs: ranNs / 1e6, waitedMs: waitedNs / 1e6 }
    const { user, system } = process.cpuUsage()
    return { ranMs: (user + system) / 1000, waitedMs: 0 }
  } catch {
    // A sandbox may forbid the file, and a lack of descriptors is reported by `watchMachine`.
    return undefined
  }
}
