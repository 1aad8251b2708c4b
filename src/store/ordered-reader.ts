// Reads the events of all partitions in the global order, for readers other than queries. See `ordered-merge.ts`.

import type { StoredEvent } from '../core/events/record.ts'
import { cutsPartition } from '../core/history/event-order.ts'
import type { Positions } from '../core/history/position.ts'
import type { EventPage } from './event-page.ts'
import { OrderedMerge } from './ordered-merge.ts'
import type { MergedRun } from './partition-merge.ts'

const readAhead = { bytesMax: 4 * 1024 * 1024, pageEventsMax: 1000 }
const readsMax = 4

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
  /**
   * False while a reader that started from positions outside the order still has entries to read from cuts before its
   * position in partition 1.
   */
  readonly isInOrder: boolean
  /** Moves the reader. For `passed`, see `forget` of `OrderedMerge`. */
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
  /** Cuts up to this index must be read, although the reader is already past them in partition 1. */
  let unorderedThrough = 0
  /** Counts how often the read-ahead was dropped. */
  let generation = 0
  const merge = new OrderedMerge<EventPage>(readAhead, init.readCuts)

  async function nextRuns(eventsMax: number, ends: Positions): Promise<readonly MergedRun<EventPage>[]> {
    for (;;) {
      const before = generation
      const ranges = [...positions].map(([partition, afterIndex]) => ({
        partition,
        afterIndex,
        throughIndex: Number.POSITIVE_INFINITY,
      }))
      const runs = await merge.step(ranges, {
        eventsMax,
        readsMax,
        async read({ partition, afterIndex }, limit) {
          const page = await init.read(partition, { afterIndex, limit: Math.min(limit, eventsMax) })
          // The entries may not have reached this node.
          if (page.throughIndex <= afterIndex) return undefined
          const end = ends.get(partition) ?? 0
          if (end <= afterIndex || end >= page.throughIndex) return page
          // The merge then reaches the end together with the last event before it, whatever the size of the pages.
          return { events: page.events.filter(({ index }) => index <= end), throughIndex: end }
        },
      })
      if (before === generation) return runs
    }
  }

  function forget(passed: number | undefined): void {
    generation += 1
    merge.forget(passed)
  }

  return {
    async next({ limit, end }) {
      /** The partitions that have not reached their end. */
      const open = new Map(
        [...(end ?? [])].filter(([partition, index]) => (positions.get(partition) ?? 0) < index),
      )
      if (end !== undefined && open.size === 0) return undefined
      const runs = await nextRuns(limit, open)
      if (runs.length === 0) return undefined
      const after = new Map(positions)
      const events: StoredEvent[] = []
      for (const run of runs) {
        const own = open.get(run.partition) ?? Number.POSITIVE_INFINITY
        const isLast = own <= run.throughIndex && open.delete(run.partition) && open.size === 0
        const throughIndex = isLast ? own : run.throughIndex
        for (const event of run.events) if (event.index <= throughIndex) events.push(event)
        after.set(run.partition, throughIndex)
        if (isLast) break
      }
      positions = after
      return { events, after }
    },
    get isInOrder() {
      return (merge.passed ?? 0) >= unorderedThrough
    },
    move(to, passed) {
      positions = to
      unorderedThrough = passed === undefined ? 0 : (to.get(cutsPartition) ?? 0)
      forget(passed)
    },
    forget: () => forget(merge.passed),
  }
}
