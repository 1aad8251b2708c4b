// Finds events by their metadata: those that a handler caused, and those of a command or a correlation id. Only command
// ids have an index, and it is partial. The log is scanned backwards on demand and the results are cached, so the search
// costs nothing while unused and works wherever old events are stored.

import { LRUCache } from 'lru-cache'
import { causationName, ownIdPrefix } from '../../core/aggregate/system-types.ts'
import { eventIdOf, type StoredEvent } from '../../core/events/record.ts'
import type { LocalStore } from '../../store/store.ts'
import { pause } from '../../time/waiting.ts'
import { scanAfter, scanPageAfter } from './scan-after.ts'
import {
  indexAt,
  PartitionUnreadable,
  readOne,
  type ScanNeeds,
  type ScannedRange,
  scanBackwards,
  timeAfter,
} from './scan-backwards.ts'

/** The maximum number of cached links. Beyond that, the cache is cleared. */
const linksMax = 200_000
const idsMax = 1000
/** The maximum number of events per id. The newest are kept. */
const foundMax = 1000
/** The time limit of a scan. The result says how far back it got. */
const scanMsMax = 3800
/** A story waits for about this many entries of the backward scan. A log that is no longer is always searched. */
const awaitedEntries = 1000
const awaitedChunk = 25
/** A repeated story also waits for the entries since the last scan, unless there are more than this. */
const awaitedNewMax = 20_000
/** A story waits for the page after this many of its events. */
const awaitedMomentsMax = 10
/** The story is sent before the search continues. */
const continueAfterMs = 100
/** The number of stories whose search may wait for its turn. Any other is queued by its next request. */
const queuedSearchesMax = 10
/** The first search for a story scans about this many of the newest events, so that its cost does not grow with the history. */
const firstScanEvents = 50_000
/** The time limit for all scans just after the events of one story that the backward scan has not reached. */
const nearScanMsMax = 1500
/** Events of the same second share such a scan. */
const momentMs = 1000
/** The limit for a quick search that the index has answered. */
const quickScanMsMax = 200
/** The number of entries per partition that are taken from the index. Most ids belong to a single command. */
const indexedMax = 8
/** The tolerated clock skew of the client that created a command id. */
const clockSkewMsMax = 60_000
/** The longest assumed delay between the creation of a command id and its first event, including retries. */
const commandMsMax = 600_000

export interface FoundEvents {
  readonly ids: readonly string[]
  /** The ISO 8601 time that the scan got back to; earlier matches may exist. Null if the result is complete. */
  readonly lookedBackTo: string | null
}

interface Effects extends Pick<FoundEvents, 'lookedBackTo'> {
  /** For an event from before `lookedBackTo`, it also searches the log just after that event. */
  of(eventId: string, timeMs: number): Promise<readonly string[]>
}

/** The effects for one story, which waits only for a number of rows that does not depend on the length of the log. */
interface PromptEffects {
  /**
   * `isExpected` says that known code can have sent a command because of the event. In a long log, the first story of an
   * old event leaves any other effect to the background.
   */
  of(eventId: string, timeMs: number, isExpected: boolean): Promise<readonly string[]>
  /** Returns `lookedBackTo`. Unless that is null, the search continues in the background, for the next request. */
  finish(): string | null
}

export interface EventFinder {
  /** Reads a bounded part of the log, and leaves the rest to `effects`. */
  promptEffects(sinceMs: number): PromptEffects
  /** Maps events to the effects that senders other than processes caused since this time. It yields to awaited reads. */
  effects(sinceMs: number): Promise<Effects>
  /**
   * Finds the events with this command id or correlation id, oldest first. With `isQuick`, the first search for an id
   * that is in the index scans only briefly for other uses of it.
   */
  byId(id: string, options?: { readonly isQuick: boolean }): Promise<FoundEvents>
}

/** The scanned ranges and the results for one id. */
interface Search {
  readonly scanned: Map<number, ScannedRange>
  readonly found: Map<string, StoredEvent['timeMs']>
}

interface FinderNeeds extends ScanNeeds {
  readonly store: Pick<LocalStore, 'indexesOfCommand'>
}

/** Visits the entries that the local index lists. The feed reads them, so they are committed and not removed. */
async function visitIndexed(
  needs: FinderNeeds,
  id: string,
  visit: (row: StoredEvent) => void,
): Promise<void> {
  const visits = [...needs.feed.heads().keys()].map(async partition => {
    await needs.readBudget.nextPage('awaited')
    try {
      for (const index of needs.store.indexesOfCommand?.(partition, id, indexedMax) ?? [])
        for (const row of (await readOne(needs, partition, { afterIndex: index - 1, limit: 1 })).events)
          visit(row)
    } catch (error) {
      // The scan reports such a partition.
      if (!(error instanceof PartitionUnreadable)) throw error
    }
  })
  await Promise.all(visits)
}

export function createEventFinder(needs: FinderNeeds): EventFinder {
  const { feed, clock } = needs
  const unhurried: ScanNeeds = {
    ...needs,
    readBudget: { nextPage: () => needs.readBudget.nextPage('background') },
  }
  const noLinks = () => ({
    scanned: new Map<number, ScannedRange>(),
    /** The moments after which the log is scanned. Each counts as a link. */
    moments: new Set<number>(),
    /** The times since which effects were requested. Each counts as a link, too. */
    requested: new Set<number>(),
    effects: new Map<string, Set<string>>(),
    links: 0,
  })
  let known = noLinks()
  const searches = new LRUCache<string, Search>({ max: idsMax })

  const toTimestamp = (ms: number): string | null =>
    ms <= 0 || !Number.isFinite(ms) ? null : new Date(ms).toISOString()

  function currentCache(): typeof known {
    if (known.links + known.requested.size > linksMax) known = noLinks()
    return known
  }

  function addLink(cache: typeof known, row: StoredEvent): void {
    if (!row.metadata.includes(causationName) || row.commandId.startsWith(`${ownIdPrefix}out/`)) return
    const cause = (JSON.parse(row.metadata) as Readonly<Record<string, string>>)[causationName]
    if (cause === undefined) return
    const found = cache.effects.get(cause) ?? new Set()
    cache.links += found.has(eventIdOf(row)) ? 0 : 1
    cache.effects.set(cause, found.add(eventIdOf(row)))
  }

  /** Only one search runs in the background. If it fails, the next story that needs it throws the error. */
  let background: 'idle' | 'running' | { readonly error: unknown } = 'idle'
  /** The unreached events of each story, by the time of its start. The first is being searched. */
  const queued = new Map<number, ReadonlyMap<string, number>>()

  async function continueSearches(): Promise<void> {
    background = 'running'
    // A skip of time would leave the search where it is.
    const unregister = clock.skips?.register({
      isBusy: () => true,
      dueInMs: () => Number.POSITIVE_INFINITY,
      wake() {},
    })
    try {
      for (const [sinceMs, events] of queued) {
        await pause(clock, continueAfterMs, needs.closed)
        needs.closed.throwIfAborted()
        const effects = await finder.effects(sinceMs)
        for (const [id, timeMs] of events) await effects.of(id, timeMs)
        queued.delete(sinceMs)
      }
      background = 'idle'
    } catch (error) {
      queued.clear()
      background = { error }
    } finally {
      unregister?.()
    }
  }

  /** Whether a brief scan gets back to this time. For an old story, the first row that is read says no. */
  async function isRecent(sinceMs: number): Promise<boolean> {
    const heads = feed.heads()
    const share = Math.ceil(awaitedEntries / heads.size)
    try {
      for (const [partition, head] of heads)
        if (head > share && (await timeAfter(needs, partition, head - share)) >= sinceMs) return false
      return true
    } catch (error) {
      if (!(error instanceof PartitionUnreadable)) throw error
      return false
    }
  }

  /** Returns the time reached, or 0 if the scan is complete. */
  async function scanBriefly(cache: typeof known, sinceMs: number, isShort: boolean): Promise<number> {
    const heads = feed.heads()
    let newEntries = 0
    for (const [partition, head] of heads) newEntries += head - (cache.scanned.get(partition)?.high ?? head)
    // Otherwise a log that grows by more than a brief scan between two requests would leave every story incomplete.
    const catchesUp = cache.requested.has(sinceMs) && newEntries <= awaitedNewMax
    const visit = (row: StoredEvent): void => addLink(cache, row)
    const scans = [...heads].map(async ([partition, through]) => {
      const onlyNew = { through, mustStop: () => false, isEnough: () => true, visit }
      if (catchesUp) await scanBackwards(needs, cache.scanned, partition, onlyNew)
      let chunksLeft = Math.ceil(awaitedEntries / awaitedChunk / heads.size)
      return await scanBackwards(needs, cache.scanned, partition, {
        through,
        chunk: awaitedChunk,
        mustStop: () => !isShort && chunksLeft-- <= 0,
        isEnough: oldestMs => oldestMs < sinceMs,
        visit,
      })
    })
    return Math.max(0, ...(await Promise.all(scans)))
  }

  function promptEffects(sinceMs: number): PromptEffects {
    const cache = currentCache()
    const isShort = [...feed.heads().values()].reduce((sum, head) => sum + head, 0) <= awaitedEntries
    /** The events that the backward scan has not reached, with their times. */
    const unreached = new Map<string, number>()
    let reaching: Promise<number> | undefined
    let isWorthScanning: Promise<boolean> | boolean | undefined
    let lookedBackMs = 0
    let momentsLeft = awaitedMomentsMax
    return {
      async of(eventId, timeMs, isExpected) {
        // After a search in the background, a brief scan reads what is new, and so can complete the story.
        isWorthScanning ??= isShort || cache.requested.has(sinceMs) || isRecent(sinceMs)
        if ((await isWorthScanning) || isExpected) reaching ??= scanBriefly(cache, sinceMs, isShort)
        const reachedMs = await reaching
        if (reachedMs === undefined || timeMs <= reachedMs) {
          unreached.set(eventId, timeMs)
          lookedBackMs = Math.max(lookedBackMs, reachedMs ?? clock.wallTime())
          const near = { timeMs, visit: (row: StoredEvent) => addLink(cache, row) }
          if (isExpected && !cache.moments.has(momentOf(timeMs)) && momentsLeft-- > 0)
            await Promise.all([...feed.heads()].map(head => scanPageAfter(needs, head, near)))
        }
        return [...(cache.effects.get(eventId) ?? [])]
      },
      finish() {
        if (unreached.size === 0) return null
        if (typeof background === 'object') {
          const { error } = background
          background = 'idle'
          throw error
        }
        if (queued.size < queuedSearchesMax) queued.set(sinceMs, unreached)
        if (background === 'idle') void continueSearches()
        return toTimestamp(lookedBackMs)
      },
    }
  }

  const finder: EventFinder = {
    promptEffects,
    async effects(sinceMs) {
      // Another call may replace the cache meanwhile.
      const cache = currentCache()
      let eventsLeft = cache.requested.has(sinceMs) ? Number.POSITIVE_INFINITY : firstScanEvents
      cache.requested.add(sinceMs)
      const learn = (row: StoredEvent): void => {
        eventsLeft -= 1
        addLink(cache, row)
      }
      const untilMs = clock.now() + scanMsMax
      const mustStop = (): boolean => eventsLeft <= 0 || clock.now() >= untilMs
      const isEnough = (oldestMs: number): boolean => oldestMs < sinceMs
      const reached = await Promise.all(
        [...feed.heads()].map(([partition, through]) =>
          scanBackwards(unhurried, cache.scanned, partition, { through, mustStop, isEnough, visit: learn }),
        ),
      )
      const reachedMs = Math.max(0, ...reached)
      const near = { untilMs: clock.now() + nearScanMsMax, visit: learn }
      async function scanMoment(timeMs: number): Promise<void> {
        if (cache.moments.has(timeMs) || clock.now() >= near.untilMs) return
        const scans = [...feed.heads()].map(head => scanAfter(unhurried, head, { ...near, timeMs }))
        if ((await Promise.all(scans)).includes(false)) return
        cache.moments.add(timeMs)
        cache.links += 1
      }
      // One moment at a time, so that a request which runs out of time has finished some, and the next continues.
      let scanning = Promise.resolve()
      return {
        async of(eventId, timeMs) {
          if (timeMs <= reachedMs) {
            scanning = scanning.then(() => scanMoment(momentOf(timeMs)))
            await scanning
          }
          return [...(cache.effects.get(eventId) ?? [])]
        },
        lookedBackTo: toTimestamp(reachedMs),
      }
    },

    async byId(id, { isQuick } = { isQuick: false }) {
      const { scanned, found } = searches.get(id) ?? { scanned: new Map(), found: new Map() }
      searches.set(id, { scanned, found })
      const createdMs = timeOfId(id)
      const visit = (row: StoredEvent): void => {
        if (row.commandId !== id && !(row.metadata.includes(id) && correlationOf(row) === id)) return
        if (found.size < foundMax) found.set(eventIdOf(row), row.timeMs)
      }
      const isFirst = scanned.size === 0
      if (isFirst) await visitIndexed(needs, id, visit)
      const untilMs = clock.now() + (isQuick && isFirst && found.size > 0 ? quickScanMsMax : scanMsMax)
      const mustStop = (): boolean => clock.now() >= untilMs
      const isEnough = (oldestMs: number): boolean =>
        createdMs !== null && oldestMs < createdMs - clockSkewMsMax
      const reached = await Promise.all(
        [...feed.heads()].map(async ([partition, head]) => {
          try {
            const through =
              createdMs === null ? head : await indexAt(needs, partition, head, createdMs + commandMsMax)
            return await scanBackwards(needs, scanned, partition, { through, mustStop, isEnough, visit })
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
  return finder
}

const momentOf = (timeMs: number): number => timeMs - (timeMs % momentMs)

const correlationOf = ({ metadata }: StoredEvent): string | undefined =>
  (JSON.parse(metadata) as Readonly<Record<string, string>>)['correlationId']

/** Returns the creation time of a UUIDv7: https://www.rfc-editor.org/rfc/rfc9562#name-uuid-version-7 */
export function timeOfId(id: string): number | null {
  const match = /^([0-9a-f]{8})-([0-9a-f]{4})-7[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/i.exec(id)
  return match === null ? null : Number.parseInt(`${match[1]}${match[2]}`, 16)
}
