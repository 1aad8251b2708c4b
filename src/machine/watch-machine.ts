// Measures the shortages that cause no error of their own: CPU time, memory and file descriptors. It needs Linux.

import { existsSync, readFileSync } from 'node:fs'
import { faultOf } from '../core/faults.ts'
import type { Log } from '../core/log.ts'
import { throttledLog } from '../time/throttled-log.ts'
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
    const waitedMs = Number(read('/proc/thread-self/schedstat').split(' ')[1] ?? 0) / 1e6
    const throttles = readCgroup('cpu', /^nr_throttled (\d+)/m)
    const share = (waitedMs - before.waitedMs) / (atMs - before.atMs)
    const text = `it gets ${machineFaults.cpu.cause}, and waits for a CPU ${Math.round(100 * share)} % of the time`
    cpu = share > waitingShareMax ? [{ of: 'cpu', text, isContention: throttles === before.throttles }] : []
    before = { atMs, waitedMs, throttles }
    return cpu
  }

  function measure(): readonly Shortage[] {
    try {
      return [...measureDescriptors(), ...measureMemory(), ...measureCpu()]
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

/** The page cache does not count, because the kernel can reclaim it. */
function measureMemory(): readonly Shortage[] {
  const limit = process.constrainedMemory() || Number.POSITIVE_INFINITY
  const used = readCgroup('memory', /^(?:anon|total_rss) (\d+)/m)
  if (used < memoryShareMax * limit && limit >= memoryBytesMin) return []
  const [usedMb, limitMb] = [used, limit].map(bytes => Math.round(bytes / 1024 ** 2))
  const text = `${machineFaults.memory.cause}, with ${usedMb} MiB in use, and the kernel kills it at ${limitMb} MiB`
  return [{ of: 'memory', text }]
}

/** Reads a statistic of this process's control group, of version 1 or 2. A container sees its own group as the root. */
function readCgroup(controller: 'cpu' | 'memory', field: RegExp): number {
  const groups = read('/proc/self/cgroup')
  const [, older] = new RegExp(`[:,]${controller}(?:,[^:]*)?:(.*)`).exec(groups) ?? []
  const root = older === undefined ? '/sys/fs/cgroup' : `/sys/fs/cgroup/${controller}`
  const group = older ?? /^0::(.*)/m.exec(groups)?.[1] ?? ''
  const text = read(`${root}${group}/${controller}.stat`) || (older ? read(`${root}/${controller}.stat`) : '')
  return Number(field.exec(text)?.[1] ?? 0)
}

const read = (path: string): string => (existsSync(path) ? readFileSync(path, 'utf8') : '')
