// Reads the events of all partitions in the global order, for readers other than queries. See `event-turns.ts`.
import type { Positions } from '../core/position.ts'
import type { StoredEvent } from '../core/record.ts'
import type { EventPage } from './event-page.ts'
import { createEventTurns } from './event-turns.ts'
import { createKeptPages } from './kept-pages.ts'

/** The limit on turns per page, because turns without events also take time. */
const turnsMax = 256

export interface OrderedPage {
  readonly events: readonly StoredEvent[]
  /** The reader's positions after these events. */
  readonly after: Positions
}

export interface OrderedReader {
  /**
   * Returns about `limit` events in whole entries. The page may be empty if the reader only advanced, and is undefined
   * if nothing is available yet. Reading stops at the first position that includes everything up to `end`. Rejects if
   * nothing could be read.
   */
  next(options: {
    readonly limit: number
    readonly end?: Positions | undefined
  }): Promise<OrderedPage | undefined>
  /** True if the current positions lie on the global order. See `EventTurns`. */
  readonly isInOrder: boolean
  /** Moves the reader. For `passed`, see `EventTurns`. */
  move(positions: Positions, passed?: number): void
  /** Discards the read-ahead cache. */
  forget(): void
}

export const hasPassed = (positions: Positions, ends: Positions): boolean =>
  [...ends].every(([partition, end]) => (positions.get(partition) ?? 0) >= end)

export function createOrderedReader(init: {
  readonly readCuts: (afterIndex: number) => Promise<EventPage>
  readonly read: (
    partition: number,
    range: { readonly afterIndex: number; readonly limit: number },
  ) => Promise<EventPage>
}): OrderedReader {
  let positions: Positions = new Map()
  let kept = createKeptPages()
  const turns = createEventTurns({
    positionOf: partition => positions.get(partition) ?? 0,
    readCuts: init.readCuts,
  })

  /** Shortens a turn to the partition's `end` if no other partition has entries left to read. */
  function clip(partition: number, throughIndex: number, end: Positions | undefined): number {
    const own = end?.get(partition) ?? 0
    if (end === undefined || own > throughIndex || own <= (positions.get(partition) ?? 0)) return throughIndex
    return hasPassed(new Map([...positions, [partition, own]]), end) ? own : throughIndex
  }

  /** Returns undefined if there is no next turn, or its entries have not reached this node. */
  async function takeTurn(
    limit: number,
    end: Positions | undefined,
  ): Promise<readonly StoredEvent[] | undefined> {
    const reach = await turns.next()
    if (reach === undefined) return undefined
    const [partition] = reach
    const afterIndex = positions.get(partition) ?? 0
    const throughIndex = clip(...reach, end)
    const page = await kept.take(partition, { afterIndex, throughIndex, limit }, () =>
      init.read(partition, { afterIndex, limit }),
    )
    if (page.throughIndex <= afterIndex) return undefined
    positions = new Map(positions).set(partition, page.throughIndex)
    return page.events
  }

  return {
    async next({ limit, end }) {
      const before = positions
      const events: StoredEvent[] = []
      try {
        for (let count = 0; count < turnsMax && events.length < limit; count += 1) {
          if (end !== undefined && hasPassed(positions, end)) break
          const found = await takeTurn(limit, end)
          if (found === undefined) break
          events.push(...found)
        }
      } catch (error) {
        // Return the events read so far. The next call meets the error again.
        if (positions === before) throw error
      }
      return positions === before ? undefined : { events, after: positions }
    },
    get isInOrder() {
      return turns.isInOrder
    },
    move(to, passed) {
      positions = to
      turns.forget(passed)
    },
    forget() {
      kept = createKeptPages()
    },
  }
}
