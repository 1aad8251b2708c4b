// Measures the shortages that cause no error of their own: CPU time, memory and file descriptors. It needs Linux.

import { faultOf } from '../core/failures/faults.ts'
import type { Log } from '../core/log.ts'
import { throttledLog } from '../time/throttled-log.ts'
import { countThrottles, type MemoryLimit, readIfThere, readMemoryLimits } from './control-groups.ts'
import { refusingAtLimit } from './descriptor-reserve.ts'
import { machineFaults } from './machine-faults.ts'

export interface Shortage {
  readonly of: 'descriptors' | 'memory' | 'cpu'
  readonly text: string
  /** Other programs keep the machine busy. That is normal during a build or a test, so it only explains other problems. */
  readonly isContention?: boolean
}

const cpuWindowMsMin = 4000
/** The share of the time in which the main thread may be ready to run without getting a CPU. */
const waitingShareMax = 0.5
const memoryShareMax = 0.9
/** Below this limit, the kernel may kill a node before its first health check. */
const memoryBytesMin = 192 * 1024 ** 2

/** Returns a function that lists and logs the current shortages. The first measurement is taken at once. */
export function watchMachine(log: Log): () => readonly Shortage[] {
  let before = { atMs: Number.NEGATIVE_INFINITY, waitedMs: 0, throttles: 0 }
  let cpu: readonly Shortage[] = []

  function measureCpu(): readonly Shortage[] {
    const atMs = performance.now()
    if (atMs - before.atMs < cpuWindowMsMin) return cpu
    const waitedMs = Number(readIfThere('/proc/thread-self/schedstat').split(' ')[1] ?? 0) / 1e6
    const throttles = countThrottles()
    const share = (waitedMs - before.waitedMs) / (atMs - before.atMs)
    const text = `it gets ${machineFaults.cpu.cause}, and waits for a CPU ${Math.round(100 * share)} % of the time`
    cpu = share > waitingShareMax ? [{ of: 'cpu', text, isContention: throttles === before.throttles }] : []
    before = { atMs, waitedMs, throttles }
    return cpu
  }

  function measure(): readonly Shortage[] {
    try {
      return [...measureDescriptors(), ...measureMemory(readMemoryLimits()), ...measureCpu()]
    } catch (error) {
      // A sandbox may forbid these files, and nothing is known then.
      return faultOf(error) === 'descriptors'
        ? [{ of: 'descriptors', text: machineFaults.descriptors.cause }]
        : []
    }
  }

  function report(): readonly Shortage[] {
    const shortages = measure()
    for (const { of, text } of shortages.filter(({ isContention }) => isContention !== true))
      throttledLog(log, performance, `shortage of ${of}`).warn(
        {},
        `node: ${text}; ${machineFaults[of].remedy}`,
      )
    return shortages
  }
  report()
  return report
}

function measureDescriptors(): readonly Shortage[] {
  const limit = refusingAtLimit()
  const text = `${machineFaults.descriptors.cause} of ${limit}, so it refuses new connections`
  return limit === undefined ? [] : [{ of: 'descriptors', text }]
}

/** Reports the nearest limit that is almost reached. One that kills comes first. */
export function measureMemory(limits: readonly MemoryLimit[]): readonly Shortage[] {
  const near = limits.filter(
    ({ usedBytes, limitBytes }) => usedBytes >= memoryShareMax * limitBytes || limitBytes < memoryBytesMin,
  )
  const limit = near.find(({ effect }) => effect === 'kills') ?? near[0]
  if (limit === undefined) return []
  const [usedMb, limitMb] = [limit.usedBytes, limit.limitBytes].map(bytes => Math.round(bytes / 1024 ** 2))
  const user = limit.parent === undefined ? '' : ` by the control group ${limit.parent}`
  const effect =
    limit.effect === 'kills'
      ? `kills it at ${limitMb} MiB`
      : `slows it down above ${limitMb} MiB (memory.high)`
  const text = `${machineFaults.memory.cause}, with ${usedMb} MiB in use${user}, and the kernel ${effect}`
  return [{ of: 'memory', text }]
}
