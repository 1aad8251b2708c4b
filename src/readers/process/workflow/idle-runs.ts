// Keeps waiting runs in memory, so that their next turn needs no replay. Long runs have space of their own. Otherwise a flood
// of short ones would evict them, and a loop with `sleep` would be replayed in every round.
import { LRUCache } from 'lru-cache'
import type { LiveRun } from './live-run.ts'

const shortBytesMax = 8 * 1024 * 1024
const longBytesMax = 64 * 1024 * 1024
const longTurns = 50
/** The memory of a run apart from its record. */
const overheadBytes = 8 * 1024

export interface IdleRuns {
  add(run: LiveRun, evict: () => void): void
  delete(run: LiveRun): void
}

export function createIdleRuns(): IdleRuns {
  const cacheOf = (maxSize: number) =>
    new LRUCache<LiveRun, () => void>({
      maxSize,
      // A huge run would never fit, although it gains the most.
      sizeCalculation: (_, run) => Math.min(maxSize / 4, overheadBytes + run.log.bytes),
      disposeAfter: (evict, _, reason) => void (reason === 'evict' && evict()),
    })
  const [short, long] = [cacheOf(shortBytesMax), cacheOf(longBytesMax)]
  return {
    add: (run, evict) => void (run.log.record.turns < longTurns ? short : long).set(run, evict),
    delete: run => void (short.delete(run) || long.delete(run)),
  }
}
