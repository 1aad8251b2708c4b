// A view of the feed for readers that may be far behind, and that requests wait for.
import { LRUCache } from 'lru-cache'
import type { Clock } from '../core/clock.ts'
import { trimToCommands } from '../store/whole-commands.ts'
import { KeepPace } from '../time/keep-pace.ts'
import { liveEntriesMax, type ReadBudget } from '../time/read-budget.ts'
import type { Feed } from './feed.ts'

const positionsMax = 4096

/** A read of old entries from the local replica waits for the budget. The index of aggregates makes their reads cheap. */
export function budgetedFeed(needs: {
  readonly feed: Feed
  readonly readBudget: ReadBudget
  readonly clock: Clock
}): Feed {
  const { feed, readBudget, clock } = needs
  /** A reader is recognized by the position at which its last page ended. */
  const paces = new LRUCache<string, KeepPace>({ max: positionsMax })

  const readOld: Feed['read'] = async (partition, range, options) => {
    const position = `${partition}:${range.afterIndex}`
    const pace = paces.get(position) ?? new KeepPace(clock)
    paces.delete(position)
    const isFree = pace.isFree(feed.readableThrough(partition))
    if (!isFree) await readBudget.nextPage('awaited')
    options.signal.throwIfAborted()
    const page = await feed.read(partition, range, options)
    pace.didRead(isFree ? page.throughIndex - range.afterIndex : 0)
    paces.set(`${partition}:${page.throughIndex}`, pace)
    // A query continues before a last command that may be incomplete.
    const whole = trimToCommands(page, () => feed.readableThrough(partition))
    if (whole !== undefined) paces.set(`${partition}:${whole.throughIndex}`, pace)
    return page
  }

  return {
    ...feed,
    read(partition, range, options) {
      const isLive = feed.readableThrough(partition) - range.afterIndex <= liveEntriesMax
      const isExempt = isLive || range.filter?.aggregateId !== undefined
      return isExempt ? feed.read(partition, range, options) : readOld(partition, range, options)
    },
  }
}
