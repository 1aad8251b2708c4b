// Reads a feed in the causal order, for all streams of a node. The read-ahead is kept here and found by position. That
// bounds it for any number of streams, and keeps it for clients that start a new subscription for each page.
import { LRUCache } from 'lru-cache'
import type { Cancel, Clock } from '../core/clock.ts'
import type { Positions } from '../core/history/position.ts'
import type { Turns } from '../time/turns.ts'
import { type ClosedHeads, reaches } from './closed-heads.ts'
import type { Feed } from './feed.ts'
import { type Merged, MergedReader, type MergeRequest } from './merged-reader.ts'

/** The readers share this size equally. With uneven pages, and before they shrink, they can take four times as much. */
const bytesMax = 16 * 1024 * 1024
const idleMax = 1024
const idleMsMax = 10_000
const outagesMax = 4096
const outageMs = 60_000
/** How long after a commit the next entries are closed while they are still being committed. */
const anticipateMs = 1000

/** A reader between two steps. Its stream continues anywhere from `before` to `after`. */
interface IdleReader {
  readonly selection: string
  readonly before: Positions
  readonly after: Positions
  readonly cancelExpiry: Cancel
}

export interface MergedFeed {
  readonly closedHeads: ClosedHeads
  /** For a stream that has caught up. Closes new entries promptly, and then calls the listener. */
  follow(listener: () => void): Cancel
  /** Returns the next runs after these positions, or undefined if the positions have reached the goal. */
  next(positions: Positions, goal: Positions, request: MergeRequest): Promise<Merged | undefined>
  /** Discards all read-ahead, and cancels the reads. */
  forget(): void
}

export function positionsAfter(before: Positions, runs: Merged['runs']): Positions {
  const after = new Map(before)
  for (const { partition, throughIndex } of runs) after.set(partition, throughIndex)
  return after
}

export function createMergedFeed(needs: {
  readonly feed: Pick<Feed, 'read' | 'heads' | 'onAdvance'>
  readonly closedHeads: ClosedHeads
  readonly clock: Clock
  readonly turns: Turns
}): MergedFeed {
  const { feed, closedHeads, clock, turns } = needs
  const outages = new LRUCache<string, number>({
    max: outagesMax,
    ttl: outageMs,
    ttlResolution: 0,
    perf: clock,
  })
  const readers = new Set<MergedReader>()
  /** The oldest comes first. */
  const idle = new Map<MergedReader, IdleReader>()

  function drop(reader: MergedReader): void {
    idle.get(reader)?.cancelExpiry()
    idle.delete(reader)
    readers.delete(reader)
    reader.close()
  }

  function take(selection: string, positions: Positions): MergedReader {
    for (const [reader, last] of idle) {
      if (last.selection !== selection || !reaches(last.after, positions) || !reaches(positions, last.before))
        continue
      last.cancelExpiry()
      idle.delete(reader)
      reader.resize(bytesMax / readers.size)
      return reader
    }
    for (const oldest of idle.keys()) if (idle.size > idleMax) drop(oldest)
    const added = new MergedReader({ feed, closedHeads, clock, turns, outages })
    for (const reader of readers.add(added)) reader.resize(bytesMax / readers.size)
    return added
  }

  return {
    closedHeads,
    follow(listener) {
      const close = (): void => {
        closedHeads.anticipate(anticipateMs)
        closedHeads.request()
      }
      const stops = [feed.onAdvance(close), closedHeads.onAdvance(listener)]
      close()
      return () => {
        for (const stop of stops) stop()
      }
    },
    async next(before, goal, request) {
      const ranges = [...goal]
        .map(([partition, throughIndex]) => ({
          partition,
          afterIndex: before.get(partition) ?? 0,
          throughIndex,
        }))
        .filter(({ afterIndex, throughIndex }) => afterIndex < throughIndex)
      if (ranges.length === 0) return undefined
      const selection = JSON.stringify([request.filter, ...(request.verifiesThrough ?? [])])
      const reader = take(selection, before)
      try {
        const merged = await reader.step(ranges, request)
        const after = positionsAfter(before, merged.runs)
        if (readers.has(reader) && !reaches(after, goal))
          idle.set(reader, {
            selection,
            before,
            after,
            cancelExpiry: clock.after(idleMsMax, () => drop(reader)),
          })
        return merged
      } finally {
        if (!idle.has(reader)) drop(reader)
      }
    },
    forget() {
      for (const reader of readers) drop(reader)
    },
  }
}
