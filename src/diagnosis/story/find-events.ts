// Finds events by their metadata: those that a handler caused, and those of a command or a correlation id. There is no
// index. The log is scanned backwards on demand and the results are cached, so the search costs nothing while unused
// and works wherever old events are stored.
import { LRUCache } from 'lru-cache'
import { eventIdOf, type StoredEvent } from '../../core/record.ts'
import { causationName, ownIdPrefix } from '../../core/system-types.ts'
import {
  indexAt,
  PartitionUnreadable,
  type ScanNeeds,
  type ScannedRange,
  scanBackwards,
} from './scan-backwards.ts'

/** The maximum number of cached links. Beyond that, the cache is cleared. */
const linksMax = 200_000
const idsMax = 1000
/** The maximum number of events per id. The newest are kept. */
const foundMax = 1000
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

/** The scanned ranges and the results for one id. */
interface Search {
  readonly scanned: Map<number, ScannedRange>
  readonly found: Map<string, StoredEvent['timeMs']>
}

export function createEventFinder(needs: ScanNeeds): EventFinder {
  const { feed, clock } = needs
  let known = { scanned: new Map<number, ScannedRange>(), effects: new Map<string, Set<string>>(), links: 0 }
  const searches = new LRUCache<string, Search>({ max: idsMax })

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
          scanBackwards(needs, cache.scanned, partition, { through, untilMs, isEnough, visit: learn }),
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
              createdMs === null ? head : await indexAt(needs, partition, head, createdMs + commandMsMax)
            return await scanBackwards(needs, scanned, partition, { through, untilMs, isEnough, visit })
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
