// Reads the limits of this process's control group, of version 1 or 2. It needs Linux, and finds nothing elsewhere.
import { existsSync, readFileSync } from 'node:fs'

/** Returns the content of a file, or an empty string if there is none. */
export type ReadFile = (path: string) => string

export const readIfThere: ReadFile = path => (existsSync(path) ? readFileSync(path, 'utf8') : '')

export interface MemoryLimit {
  readonly limitBytes: number
  /** What the whole group uses, without the caches that the kernel can reclaim. */
  readonly usedBytes: number
  /** Above `memory.high`, the kernel only slows the group down. */
  readonly effect: 'kills' | 'throttles'
  /** The parent that has the limit, such as a slice or a pod. Undefined for the process's own group. */
  readonly parent?: string
}

const root = '/sys/fs/cgroup'

const fieldIn = (text: string, name: string): number =>
  Number(new RegExp(`^${name} (\\d+)`, 'm').exec(text)?.[1] ?? 0)

/** Returns the statistics of a controller of version 1, or undefined if it belongs to version 2. */
function readOlderStat(controller: 'cpu' | 'memory', read: ReadFile): string | undefined {
  const [, group] = new RegExp(`[:,]${controller}(?:,[^:]*)?:(.*)`).exec(read('/proc/self/cgroup')) ?? []
  if (group === undefined) return undefined
  // A container sees its own group as the root.
  return (
    read(`${root}/${controller}${group}/${controller}.stat`) ||
    read(`${root}/${controller}/${controller}.stat`)
  )
}

/** Lists the group of version 2 and its parents, whose limits apply too. */
function listGroups(read: ReadFile): readonly string[] {
  const names = /^0::(.*)/m.exec(read('/proc/self/cgroup'))?.[1]?.split('/').filter(Boolean)
  // The path begins with `..` if the group is outside the visible tree.
  if (names === undefined || names.includes('..')) return []
  return [...names.map((_, index) => `/${names.slice(0, index + 1).join('/')}`).reverse(), '']
}

/** Counts the periods in which a CPU limit has held the process back. Each group counts only those of its own limit. */
export function countThrottles(read: ReadFile = readIfThere): number {
  const older = readOlderStat('cpu', read)
  const stats =
    older === undefined ? listGroups(read).map(group => read(`${root}${group}/cpu.stat`)) : [older]
  return stats.reduce((sum, stat) => sum + fieldIn(stat, 'nr_throttled'), 0)
}

/** Lists the limits from the process's own group upwards. */
export function readMemoryLimits(read: ReadFile = readIfThere): readonly MemoryLimit[] {
  const older = readOlderStat('memory', read)
  if (older !== undefined) {
    const limitBytes = process.constrainedMemory() || Number.POSITIVE_INFINITY
    return [{ limitBytes, usedBytes: fieldIn(older, 'total_rss'), effect: 'kills' }]
  }
  return listGroups(read).flatMap((group, index) => {
    const file = (name: string): string => read(`${root}${group}/memory.${name}`)
    // A group without a limit has the word `max`.
    const limits = (['kills', 'throttles'] as const)
      .map(effect => ({ effect, limitBytes: Number.parseInt(file(effect === 'kills' ? 'max' : 'high'), 10) }))
      .filter(({ limitBytes }) => limitBytes >= 0)
    if (limits.length === 0) return []
    const stat = file('stat')
    // `file` includes tmpfs and shared memory, which have no file to be written to.
    const cacheBytes = fieldIn(stat, 'file') - fieldIn(stat, 'shmem') + fieldIn(stat, 'slab_reclaimable')
    const usedBytes = Number(file('current')) - cacheBytes
    return limits.map(limit => ({ ...limit, usedBytes, ...(index > 0 && { parent: group || '/' }) }))
  })
}

/** Returns the smallest limit, or infinity if there is none or it cannot be read. */
export function memoryLimitBytes(): number {
  // Node.js knows only the process's own group, and returns 0 or a huge number if that has no limit.
  const own = process.constrainedMemory() || Number.POSITIVE_INFINITY
  try {
    return Math.min(own, ...readMemoryLimits().map(({ limitBytes }) => limitBytes))
  } catch {
    // A sandbox may forbid these files.
    return own
  }
}
