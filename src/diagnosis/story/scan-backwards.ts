// Scans the log of a partition from its end towards its start, and remembers the range that earlier scans covered.

import { pastIdPrefix } from '../../core/aggregate/system-types.ts'
import type { Clock } from '../../core/clock.ts'
import type { StoredEvent } from '../../core/events/record.ts'
import { type Feed, readPage } from '../../pubsub/feed.ts'
import { scanPages } from '../../store/scan-pages.ts'
import type { ReadBudget } from '../../time/read-budget.ts'

/** The number of entries per step of the backward scan. */
const chunkEntries = 800
const pageEvents = 200
/**
 * If more entries than this were added since the last scan, the scan restarts at the end instead of reading them all.
 */
const newEntriesMax = 20_000

export interface ScanNeeds {
  readonly feed: Pick<Feed, 'heads' | 'read'>
  readonly readBudget: ReadBudget
  readonly clock: Clock
  readonly closed: AbortSignal
}

export interface ScannedRange {
  /** The entries after `low` and up to `high` are scanned. */
  low: number
  high: number
  /** The time of the oldest scanned event. */
  lowMs: number
}

/** Thrown when no replica of the partition is readable. */
export class PartitionUnreadable extends Error {}

/** Reads one page within the read budget. */
export async function readOne(
  { feed, readBudget, closed }: ScanNeeds,
  partition: number,
  range: { readonly afterIndex: number; readonly limit: number; readonly withOwn?: boolean },
) {
  await readBudget.nextPage('awaited')
  const page = await readPage(feed, { partition, ...range, signal: closed })
  if (page === undefined) throw new PartitionUnreadable()
  return page
}

/** Visits the rows of these entries. */
async function read(
  needs: ScanNeeds,
  partition: number,
  { after, through }: { readonly after: number; readonly through: number },
  visit: (row: StoredEvent) => void,
): Promise<void> {
  const limit = Math.min(pageEvents, through - after)
  const pages = scanPages(afterIndex => readOne(needs, partition, { afterIndex, limit }), {
    partition,
    afterIndex: after,
    throughIndex: through,
    onStall: 'stop',
  })
  for await (const { events } of pages) for (const row of events) if (row.index <= through) visit(row)
}

/**
 * Scans the entries that are new since the last scan, up to `through`, and then backwards until `isEnough` or
 * `mustStop`. Returns the time reached, or 0 if the scan is complete.
 */
export async function scanBackwards(
  needs: ScanNeeds,
  scanned: Map<number, ScannedRange>,
  partition: number,
  options: {
    readonly through: number
    /** `mustStop` is asked before each chunk of this many entries. */
    readonly chunk?: number
    readonly mustStop: () => boolean
    readonly isEnough: (oldestMs: number) => boolean
    readonly visit: (row: StoredEvent) => void
  },
): Promise<number> {
  const { clock } = needs
  const { through, chunk = chunkEntries, mustStop, isEnough, visit } = options
  const last = scanned.get(partition)
  const before = last !== undefined && through - last.high <= newEntriesMax ? last : undefined
  let { low, lowMs } = before ?? { low: through, lowMs: clock.wallTime() }
  try {
    while (before !== undefined && before.high < through) {
      if (mustStop()) return clock.wallTime()
      const high = Math.min(through, before.high + chunk)
      await read(needs, partition, { after: before.high, through: high }, visit)
      before.high = Math.max(before.high, high)
    }
    while (low > 0 && !isEnough(lowMs) && !mustStop()) {
      const after = Math.max(0, low - chunk)
      await read(needs, partition, { after, through: low }, row => {
        // Imported records have old times regardless of their position.
        if (!row.commandId.startsWith(pastIdPrefix)) lowMs = Math.min(lowMs, row.timeMs)
        visit(row)
      })
      low = after
    }
  } catch (error) {
    if (!(error instanceof PartitionUnreadable)) throw error
    return clock.wallTime()
  }
  scanned.set(partition, { low, lowMs, high: Math.max(through, before?.high ?? 0) })
  return low === 0 || isEnough(lowMs) ? 0 : lowMs
}

/** Returns the time of the first row after this index, or infinity if there is none. */
export async function timeAfter(needs: ScanNeeds, partition: number, afterIndex: number): Promise<number> {
  // An entry that is hidden from readers, such as the step of a run, has a time too.
  const { events } = await readOne(needs, partition, { afterIndex, limit: 1, withOwn: true })
  return events[0]?.timeMs ?? Number.POSITIVE_INFINITY
}

/** Finds the log's index at this time, or one at most `precision` entries later, by binary search. */
export async function indexAt(
  needs: ScanNeeds,
  partition: number,
  head: number,
  timeMs: number,
  precision = chunkEntries,
): Promise<number> {
  let low = 0
  let high = head
  while (high - low > precision) {
    const middle = Math.floor((low + high) / 2)
    if ((await timeAfter(needs, partition, middle)) > timeMs) high = middle
    else low = middle
  }
  return high
}
