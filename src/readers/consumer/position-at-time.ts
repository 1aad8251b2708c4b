// Finds the position in a partition at which the events since a given time begin. Leaders assign event times in order,
// so sampling narrows the search. Only imported events have times that are out of order.

import { pastIdPrefix } from '../../core/aggregate/system-types.ts'
import type { Clock } from '../../core/clock.ts'
import type { StoredEvent } from '../../core/events/record.ts'
import { scanPages } from '../../store/scan-pages.ts'
import type { ReactionLog } from '../reactions/reaction.ts'

/** The log is sampled in this many segments. A segment is scanned unless its ends show that it is entirely earlier. */
const partsMax = 64
const pageRows = 50

/**
 * Returns an index that precedes all events since `sinceMs`. Records of the past are ignored, because their times are
 * old wherever they are.
 */
export async function positionAtTime(
  { store, clock }: { readonly store: Pick<ReactionLog, 'readPartition'>; readonly clock: Clock },
  {
    partition,
    commitIndex,
    sinceMs,
  }: { readonly partition: number; readonly commitIndex: number; readonly sinceMs: number },
): Promise<number> {
  async function first(
    range: { readonly afterIndex: number; readonly throughIndex: number; readonly limit: number },
    isWanted: (row: StoredEvent) => boolean,
  ): Promise<StoredEvent | undefined> {
    const read = (afterIndex: number): ReturnType<ReactionLog['readPartition']> => {
      const limit = afterIndex === range.afterIndex ? range.limit : pageRows
      return store.readPartition(partition, { ...range, afterIndex, limit })
    }
    for await (const { events } of scanPages(read, { ...range, partition, clock })) {
      const found = events.find(row => !row.commandId.startsWith(pastIdPrefix) && isWanted(row))
      if (found !== undefined) return found
    }
    return undefined
  }

  let low = { index: 0, timeMs: 0 }
  for (let part = 0; part <= partsMax; part += 1) {
    const afterIndex = Math.max(low.index, Math.floor((commitIndex * part) / partsMax) - 1)
    const high = await first({ afterIndex, throughIndex: commitIndex, limit: 1 }, () => true)
    const isBefore = high !== undefined && high.timeMs >= low.timeMs && high.timeMs < sinceMs
    if (!isBefore) {
      const throughIndex = high?.index ?? commitIndex
      const range = { afterIndex: low.index, throughIndex, limit: pageRows }
      const found = await first(range, ({ timeMs }) => timeMs >= sinceMs)
      if (found !== undefined) return found.index - 1
    }
    if (high === undefined) break
    low = high
  }
  return commitIndex
}
