// Finds events by their metadata: those that a handler caused, and those of a command or a correlation id. There is no
// index. The log is scanned backwards on demand and the results are cached, so the search costs nothing while unused
// and works wherever old events are stored.
import { LRUCache } from 'lru-cache'
import type { Clock } from '../../core/clock.ts'
import { eventIdOf, type StoredEvent } from '../../core/record.ts'
import { causationName, ownIdPrefix, pastIdPrefix } from '../../core/system-types.ts'
import { type Feed, readPage } from '../../pubsub/feed.ts'
import { scanPages } from '../../store/scan-pages.ts'

/** The number of entries per step of the backward scan. */
const chunkEntries = 2000
const pageEvents = 500
/** The maximum number of cached links. Beyond that, the cache is cleared. */
const linksMax = 200_000
const idsMax = 1000
/** The maximum number of events per id. The newest are kept. */
const foundMax = 1000
/**
 * If more entries than this were added since the last scan, the scan restarts at the end instead of reading them all.
 */
const newEntriesMax = 20_000
/** The time limit of a scan. The result says how far back it got. */
const scanMsMax = 3000
/** The tolerated clock skew of the client that created a command id. */
const clockSkewMsMax = 60_000
/** The longest assumed delay between the creation of a command id and its first event, including retries. */
const commandMsMax = 600_000

export interface FoundEvents {
  readonly ids: readonly string[]
  /** The ISO 8601 time that the scan got back to; earlier matches may exist. Null if the result is complete. */
  readonly lookedBackTo: string | null
}

export interface EventFinder {
  /** Maps events to the effects that senders other than processes caused since this time. */
  effects(
    sinceMs: number,
  ): Promise<{ readonly of: (eventId: string) => readonly string[] } & Pick<FoundEvents, 'lookedBackTo'>>
  /** Finds the events with this command id or correlation id, oldest first. */
  byId(id: string): Promise<FoundEvents>
}

interface ScannedRange {
  /** The entries after `low` and up to `high` are scanned. */
  low: number
  high: number
  /** The time of the oldest scanned event. */
  lowMs: number
}

/** The scanned ranges and the results for one id. */
interface Search {
  readonly scanned: Map<number, ScannedRange>
  readonly found: Map<string, StoredEvent['timeMs']>
}

/** Thrown when no replica of the partition is readable. */
class PartitionUnreadable extends Error {}

export function createEventFinder(init: {
  readonly feed: Pick<Feed, 'heads' | 'read'>
  readonly clock: Clock
  readonly closed: AbortSignal
}): EventFinder {
  const { feed, clock, closed } = init
  let known = { scanned: new Map<number, ScannedRange>(), effects: new Map<string, Set<string>>(), links: 0 }
  const searches = new LRUCache<string, Search>({ max: idsMax })

  async function readOne(partition: number, range: { readonly afterIndex: number; readonly limit: number }) {
    const page = await readPage(feed, { partition, ...range, signal: closed })
    if (page === undefined) throw new PartitionUnreadable()
    return page
  }

  /** Visits the rows of these entries, and yields between pages. */
  async function read(
    partition: number,
    { after, through }: { readonly after: number; readonly through: number },
    visit: (row: StoredEvent) => void,
  ): Promise<void> {
    const pages = scanPages(afterIndex => readOne(partition, { afterIndex, limit: pageEvents }), {
      partition,
      afterIndex: after,
      throughIndex: through,
      onStall: 'stop',
      clock,
    })
    for await (const { events } of pages) for (const row of events) if (row.index <= through) visit(row)
  }

  /**
   * Scans the entries that are new since the last scan, up to `through`, and then backwards until `isEnough` or the
   * deadline. Returns the time reached, or 0 if the scan is complete.
   */
  async function scan(
    scanned: Map<number, ScannedRange>,
    partition: number,
    options: {
      readonly through: number
      readonly untilMs: number
      readonly isEnough: (oldestMs: number) => boolean
      readonly visit: (row: StoredEvent) => void
    },
  ): Promise<number> {
    const { through, untilMs, isEnough, visit } = options
    const last = scanned.get(partition)
    const before = last !== undefined && through - last.high <= newEntriesMax ? last : undefined
    let { low, lowMs } = before ?? { low: through, lowMs: clock.wallTime() }
    try {
      if (before !== undefined) await read(partition, { after: before.high, through }, visit)
      while (low > 0 && !isEnough(lowMs) && clock.now() < untilMs) {
        const after = Math.max(0, low - chunkEntries)
        await read(partition, { after, through: low }, row => {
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

  /** Finds the log's index at this time, or a slightly later one, by binary search. */
  async function indexAt(partition: number, head: number, timeMs: number): Promise<number> {
    let low = 0
    let high = head
    while (high - low > chunkEntries) {
      const middle = Math.floor((low + high) / 2)
      const { events } = await readOne(partition, { afterIndex: middle, limit: 1 })
      if ((events[0]?.timeMs ?? Number.POSITIVE_INFINITY) > timeMs) high = middle
      else low = middle
    }
    return high
  }

  const toTimestamp = (ms: number): string | null =>
    ms <= 0 || !Number.isFinite(ms) ? null : new Date(ms).toISOString()

  return {
    async effects(sinceMs) {
      if (known.links > linksMax) known = { scanned: new Map(), effects: new Map(), links: 0 }
      // Another call may replace the cache meanwhile.
      const cache = known
      const learn = (row: StoredEvent): void => {
        if (!row.metadata.includes(causationName) || row.commandId.startsWith(`${ownIdPrefix}out/`)) return
        const cause = (JSON.parse(row.metadata) as Readonly<Record<string, string>>)[causationName]
        if (cause === undefined) return
        const found = cache.effects.get(cause) ?? new Set()
        cache.links += found.has(eventIdOf(row)) ? 0 : 1
        cache.effects.set(cause, found.add(eventIdOf(row)))
      }
      const untilMs = clock.now() + scanMsMax
      const isEnough = (oldestMs: number): boolean => oldestMs < sinceMs
      const reached = await Promise.all(
        [...feed.heads()].map(([partition, through]) =>
          scan(cache.scanned, partition, { through, untilMs, isEnough, visit: learn }),
        ),
      )
      return {
        of: eventId => [...(cache.effects.get(eventId) ?? [])],
        lookedBackTo: toTimestamp(Math.max(0, ...reached)),
      }
    },

    async byId(id) {
      const { scanned, found } = searches.get(id) ?? { scanned: new Map(), found: new Map() }
      searches.set(id, { scanned, found })
      const createdMs = timeOfId(id)
      const untilMs = clock.now() + scanMsMax
      const visit = (row: StoredEvent): void => {
        if (row.commandId !== id && !(row.metadata.includes(id) && correlationOf(row) === id)) return
        if (found.size < foundMax) found.set(eventIdOf(row), row.timeMs)
      }
      const isEnough = (oldestMs: number): boolean =>
        createdMs !== null && oldestMs < createdMs - clockSkewMsMax
      const reached = await Promise.all(
        [...feed.heads()].map(async ([partition, head]) => {
          try {
            const through =
              createdMs === null ? head : await indexAt(partition, head, createdMs + commandMsMax)
            return await scan(scanned, partition, { through, untilMs, isEnough, visit })
          } catch (error) {
            if (!(error instanceof PartitionUnreadable)) throw error
            return clock.wallTime()
          }
        }),
      )
      const ids = [...found].toSorted(([, a], [, b]) => a - b).map(([event]) => event)
      return { ids, lookedBackTo: toTimestamp(Math.max(0, ...reached)) }
    },
  }
}

const correlationOf = ({ metadata }: StoredEvent): string | undefined =>
  (JSON.parse(metadata) as Readonly<Record<string, string>>)['correlationId']

/** Returns the creation time of a UUIDv7: https://www.rfc-editor.org/rfc/rfc9562#name-uuid-version-7 */
export function timeOfId(id: string): number | null {
  const match = /^([0-9a-f]{8})-([0-9a-f]{4})-7[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/i.exec(id)
  return match === null ? null : Number.parseInt(`${match[1]}${match[2]}`, 16)
}
