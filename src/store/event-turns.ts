// Decides which partition to read next, and how far, in the global order (see `core/event-order.ts`). A reader's
// positions in the partitions fully describe its progress.
import {
  type Cut,
  cutsPartition,
  hasPassedMark,
  markEvery,
  type Reach,
  toCut,
  unreached,
} from '../core/event-order.ts'
import type { Positions } from '../core/position.ts'
import type { StoredEvent } from '../core/record.ts'
import type { EventPage } from './event-page.ts'

export interface EventTurns {
  /**
   * Returns the same reach until the reader has caught up with it, or undefined if there is no further cut yet. Rejects
   * if `readCuts` does.
   */
  next(): Promise<Reach | undefined>
  /**
   * False while a reader that started from positions outside the order still has entries to read from cuts before its
   * position in partition 1.
   */
  readonly isInOrder: boolean
  /**
   * Resets after the reader has moved. If the new positions are outside the order, `passed` is the index up to which it
   * has finished the cuts.
   */
  forget(passed?: number): void
}

export function createEventTurns(init: {
  /** Returns the reader's position in a partition. */
  positionOf(partition: number): number
  /** Reads the cuts after this index of partition 1. */
  readCuts(afterIndex: number): Promise<EventPage>
}): EventTurns {
  const { positionOf } = init
  let cuts: readonly Cut[] = []
  let cutOffset = 0
  let reaches: Generator<Reach, undefined> | undefined
  /** All cuts up to this index have been read. */
  let scannedThrough: number | undefined
  /** Cuts up to this index must be read, although the reader is already past them in partition 1. */
  let unorderedThrough = 0

  return {
    async next() {
      for (;;) {
        const reach = reaches?.next().value
        if (reach !== undefined) return reach
        const cut = cuts[cutOffset]
        if (cut !== undefined) {
          cutOffset += 1
          reaches = unreached(cut, positionOf)
          if (cut.index > unorderedThrough) unorderedThrough = 0
          continue
        }
        const { events, throughIndex } = await init.readCuts(scannedThrough ?? positionOf(cutsPartition))
        scannedThrough = events.at(-1)?.index ?? throughIndex
        if (events.length === 0) {
          if (scannedThrough >= unorderedThrough) unorderedThrough = 0
          return undefined
        }
        cuts = events.map(toCut)
        cutOffset = 0
      }
    },
    get isInOrder() {
      return unorderedThrough === 0
    },
    forget(passed) {
      cuts = []
      cutOffset = 0
      reaches = undefined
      scannedThrough = passed
      unorderedThrough = passed === undefined ? 0 : positionOf(cutsPartition)
    },
  }
}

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
