// Scans the part of a partition's log that directly follows a moment. Most effects are stored just after their cause.
import type { StoredEvent } from '../../core/events/record.ts'
import { indexAt, PartitionUnreadable, readOne, type ScanNeeds } from './scan-backwards.ts'

const pageEvents = 100
/** The tolerated difference between the clocks of two leaders. */
const skewMsMax = 1000
/** Everything is read up to `ms` after the moment. A quiet partition is read further, up to `quietEvents` or `quietMs`. */
const reach = { ms: 3000, quietMs: 60_000, quietEvents: 400 }

/** Returns false if the deadline has passed first, or if the partition is unreadable. */
export async function scanAfter(
  needs: ScanNeeds,
  [partition, head]: readonly [number, number],
  options: { readonly timeMs: number; readonly untilMs: number; readonly visit: (row: StoredEvent) => void },
): Promise<boolean> {
  const { timeMs, untilMs, visit } = options
  try {
    let afterIndex = Math.max(
      0,
      (await indexAt(needs, partition, head, timeMs - skewMsMax, pageEvents)) - pageEvents,
    )
    for (let count = 0; afterIndex < head; count += pageEvents) {
      if (needs.clock.now() >= untilMs) return false
      const { events, throughIndex } = await readOne(needs, partition, { afterIndex, limit: pageEvents })
      for (const row of events) visit(row)
      const passedMs = (events.at(-1)?.timeMs ?? timeMs) - timeMs
      if (passedMs > (count < reach.quietEvents ? reach.quietMs : reach.ms)) break
      if (throughIndex <= afterIndex) return false
      afterIndex = throughIndex
    }
    return true
  } catch (error) {
    if (!(error instanceof PartitionUnreadable)) throw error
    return false
  }
}

/** How closely `scanPageAfter` finds the moment. */
const precisionEntries = 16

/** Reads only the first page after the moment, however busy the partition was. */
export async function scanPageAfter(
  needs: ScanNeeds,
  [partition, head]: readonly [number, number],
  { timeMs, visit }: { readonly timeMs: number; readonly visit: (row: StoredEvent) => void },
): Promise<void> {
  try {
    const index = await indexAt(needs, partition, head, timeMs - 1, precisionEntries)
    const afterIndex = Math.max(0, index - precisionEntries)
    for (const row of (await readOne(needs, partition, { afterIndex, limit: pageEvents })).events) visit(row)
  } catch (error) {
    // The backward scan reports such a partition.
    if (!(error instanceof PartitionUnreadable)) throw error
  }
}
