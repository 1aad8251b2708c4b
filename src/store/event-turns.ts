// Which partition is read next, and how far, in the one order of all events: see `core/event-order.ts`. The places of a reader in the
// partitions say all about where it is.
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
  /** Comes again until the reader has reached it. Undefined: there is no further cut yet. Rejects with what `readCuts` does. */
  next(): Promise<Reach | undefined>
  /** False while cuts before the place in partition 1 have more for the reader, which came from places of no order. */
  readonly isInOrder: boolean
  /** The reader stands elsewhere now. `passed`: where that is a place of no order, it is through with the cuts up to this index. */
  forget(passed?: number): void
}

export function createEventTurns(init: {
  /** Where the reader stands. */
  positionOf(partition: number): number
  /** After this index of partition 1, and how far that was looked through. */
  readCuts(afterIndex: number): Promise<EventPage>
}): EventTurns {
  const { positionOf } = init
  let cuts: readonly Cut[] = []
  let place = 0
  let reaches: Generator<Reach, undefined> | undefined
  /** No cut that was not read yet is before it. */
  let lookedThrough: number | undefined
  /** Up to here the cuts are read though the reader is further in partition 1. */
  let unorderedThrough = 0

  return {
    async next() {
      for (;;) {
        const reach = reaches?.next().value
        if (reach !== undefined) return reach
        const cut = cuts[place]
        if (cut !== undefined) {
          place += 1
          reaches = unreached(cut, positionOf)
          if (cut.index > unorderedThrough) unorderedThrough = 0
          continue
        }
        const { events, throughIndex } = await init.readCuts(lookedThrough ?? positionOf(cutsPartition))
        lookedThrough = events.at(-1)?.index ?? throughIndex
        if (events.length === 0) {
          if (lookedThrough >= unorderedThrough) unorderedThrough = 0
          return undefined
        }
        cuts = events.map(toCut)
        place = 0
      }
    },
    get isInOrder() {
      return unorderedThrough === 0
    },
    forget(passed) {
      cuts = []
      place = 0
      reaches = undefined
      lookedThrough = passed
      unorderedThrough = passed === undefined ? 0 : positionOf(cutsPartition)
    },
  }
}

/**
 * For a reader that comes with places: it is through with the cuts up to this index of partition 1, and maybe with later ones. Those of a command
 * are of no order, and that of an event lags where nothing was for its reader. `readCut`: by its number, from 1 on. `nextNumber`: of the first cut
 * that is not before the place in partition 1; with it the search begins there, and not among the oldest cuts, which may rest in an archive.
 */
export async function findPassed(
  places: Positions,
  readCut: (number: number) => Promise<Pick<StoredEvent, 'index' | 'data'> | undefined>,
  nextNumber?: number,
): Promise<number> {
  let passed = 0
  const hasPassed = async (mark: number): Promise<boolean> => {
    const cut = await readCut(mark * markEvery)
    if (cut === undefined || !hasPassedMark(places, cut)) return false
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
