// Locates a resuming reader among the cuts of the global order (see `core/history/event-order.ts`).

import type { StoredEvent } from '../core/events/record.ts'
import { hasPassedMark, markEvery } from '../core/history/event-order.ts'
import type { Positions } from '../core/history/position.ts'

/**
 * Returns an index of partition 1 up to which a reader at these positions has finished the cuts. The result is a lower
 * bound. The search is needed because a command's positions are outside the order, and an event's lag in partitions
 * that had nothing for its reader.
 *
 * `readCut` takes a cut's number, from 1. `nextNumber` is the first cut at or after the position in partition 1. If it
 * is known, the search starts there and avoids the oldest cuts, which may be offloaded.
 */
export async function findPassed(
  positions: Positions,
  readCut: (number: number) => Promise<Pick<StoredEvent, 'index' | 'data'> | undefined>,
  nextNumber?: number,
): Promise<number> {
  let passed = 0
  const hasPassed = async (mark: number): Promise<boolean> => {
    const cut = await readCut(mark * markEvery)
    if (cut === undefined || !hasPassedMark(positions, cut)) return false
    passed = cut.index - 1
    return true
  }
  let low = 0
  let high = Math.floor((nextNumber ?? 0) / markEvery) + 1
  while (nextNumber === undefined && (await hasPassed(high))) {
    low = high
    high *= 2
  }
  for (let step = 1; low === 0 && step < high; step *= 2) {
    if (await hasPassed(high - step)) low = high - step
    else high -= step
  }
  while (high - low > 1) {
    const middle = Math.floor((low + high) / 2)
    if (await hasPassed(middle)) low = middle
    else high = middle
  }
  return passed
}
