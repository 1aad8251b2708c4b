// Reads the events of all partitions in their one order, outside of queries: see `event-turns.ts`.
import type { Positions } from '../core/position.ts'
import type { StoredEvent } from '../core/record.ts'
import type { EventPage } from './event-page.ts'
import { createEventTurns } from './event-turns.ts'
import { createKeptPages } from './kept-pages.ts'

/** Of one page: turns without events cost, too. */
const turnsMax = 256

export interface OrderedPage {
  readonly events: readonly StoredEvent[]
  /** Where the reader stands behind them. */
  readonly after: Positions
}

export interface OrderedReader {
  /**
   * The next events, about so many, and whole entries; maybe none, when it only moved on. Undefined: nothing is next now. It goes no further
   * than to the first place that has everything through `end` before it. Rejects when nothing can be read.
   */
  next(options: {
    readonly limit: number
    readonly end?: Positions | undefined
  }): Promise<OrderedPage | undefined>
  /** Where it is, is a place of the order: see `EventTurns`. */
  readonly isInOrder: boolean
  /** Where it stands now. `passed`: see `EventTurns`. */
  move(places: Positions, passed?: number): void
  /** What it has read ahead is read again. */
  forget(): void
}

export const hasPassed = (places: Positions, ends: Positions): boolean =>
  [...ends].every(([partition, end]) => (places.get(partition) ?? 0) >= end)

export function createOrderedReader(init: {
  readonly readCuts: (afterIndex: number) => Promise<EventPage>
  readonly read: (
    partition: number,
    range: { readonly afterIndex: number; readonly limit: number },
  ) => Promise<EventPage>
}): OrderedReader {
  let places: Positions = new Map()
  let kept = createKeptPages()
  const turns = createEventTurns({
    positionOf: partition => places.get(partition) ?? 0,
    readCuts: init.readCuts,
  })

  /** Through its end, where that is all that is missing. */
  function clip(partition: number, throughIndex: number, end: Positions | undefined): number {
    const own = end?.get(partition) ?? 0
    if (end === undefined || own > throughIndex || own <= (places.get(partition) ?? 0)) return throughIndex
    return hasPassed(new Map([...places, [partition, own]]), end) ? own : throughIndex
  }

  /** Undefined: there is no turn, or its entries have not come here. */
  async function takeTurn(
    limit: number,
    end: Positions | undefined,
  ): Promise<readonly StoredEvent[] | undefined> {
    const reach = await turns.next()
    if (reach === undefined) return undefined
    const [partition] = reach
    const afterIndex = places.get(partition) ?? 0
    const throughIndex = clip(...reach, end)
    const page = await kept.take(partition, { afterIndex, throughIndex, limit }, () =>
      init.read(partition, { afterIndex, limit }),
    )
    if (page.throughIndex <= afterIndex) return undefined
    places = new Map(places).set(partition, page.throughIndex)
    return page.events
  }

  return {
    async next({ limit, end }) {
      const before = places
      const events: StoredEvent[] = []
      try {
        for (let count = 0; count < turnsMax && events.length < limit; count += 1) {
          if (end !== undefined && hasPassed(places, end)) break
          const found = await takeTurn(limit, end)
          if (found === undefined) break
          events.push(...found)
        }
      } catch (error) {
        // What was read before is not lost: the failure comes again.
        if (places === before) throw error
      }
      return places === before ? undefined : { events, after: places }
    },
    get isInOrder() {
      return turns.isInOrder
    },
    move(to, passed) {
      places = to
      turns.forget(passed)
    },
    forget() {
      kept = createKeptPages()
    },
  }
}
